// Start this several times: only the leader runs jobs. Pause the leader with kill -STOP, and another takes over. When the first one wakes
// up, it is in the middle of a job and still believes that it leads. The store refuses its write, because the write carries the old fence.
using RaftKv.Client;
using RaftKv.Extensions;

var builder = Host.CreateApplicationBuilder(args);
builder.Services.AddRaftKv(builder.Configuration["RAFTKV_ENDPOINTS"] ?? "127.0.0.1:2379,127.0.0.1:2389,127.0.0.1:2399");
builder.Services.AddHostedService<Scheduler>();
builder.Build().Run();

internal sealed class Scheduler(IRaftKvClient client, ILogger<Scheduler> logger) : LeaderService(client, "scheduler/leader", logger)
{
    protected override TimeSpan Ttl => TimeSpan.FromSeconds(5);

    protected override async Task LeadAsync(IRaftKvClient kv, Fence fence, CancellationToken stop)
    {
        for (long job = await kv.GetJsonAsync<long>("scheduler/done", stop) + 1; !stop.IsCancellationRequested; job++)
        {
            Console.WriteLine($"process {Environment.ProcessId} begins job {job} with token {fence.Token}");

            // Your job goes here. This one ignores the token on purpose: a pause can also come right after the last look at it.
            await Task.Delay(TimeSpan.FromSeconds(2), CancellationToken.None);
            await kv.PutJsonAsync("scheduler/done", job, cancellation: CancellationToken.None);
        }
    }
}
