using System.Collections.Immutable;
using Google.Protobuf;
using RaftKv.Bench.Meters;
using RaftKv.Bench.Streams;
using RaftKv.Bench.Wire;
using RaftKv.Contracts.Etcd;

namespace RaftKv.Bench;

/// <summary>Lets h2load make a load over gRPC. It repeats one request, so a plan has one key, and either puts or gets.</summary>
/// <remarks>
/// h2load is given a number of calls, not a time. So no call is under way at the end, and <see cref="H2LoadReport"/> can count exactly.
/// The number comes from the rate of the run before.
/// </remarks>
/// <param name="directory">For the request and h2load's log.</param>
public sealed class H2LoadRun(LoadPlan plan, IServerMeter meter, string directory)
{
    public static readonly Tool Program = new("h2load", "nghttp2-client");
    private const int MinCallsPerClient = 10;
    private static readonly ByteString s_key = ByteString.CopyFromUtf8("bench-0000000000");
    private readonly string _body = Path.Combine(directory, "h2load.body");
    private readonly string _log = Path.Combine(directory, "h2load.log");
    private readonly RangeRequest _get = new() { Key = s_key };
    private readonly PutRequest _put = new() { Key = s_key, Value = ValueOf(plan) };

    private bool IsRead => plan.ReadShare > 0;

    /// <summary>Throws <see cref="LoadException"/> when h2load fails, or the server does not serve before and after it.</summary>
    public async Task<LoadResult> RunAsync(CancellationToken cancellation)
    {
        plan.Check();
        using GrpcConnection server = new(plan.Endpoints[0]);
        await server.CallAsync(EtcdGrpc.PutPath, _put, PutResponse.Parser, cancellation);
        ByteQueue body = new();
        EtcdGrpc.AddMessage(body, IsRead ? _get : _put);
        File.WriteAllBytes(_body, body.Waiting);
        LoadResult trial = await MeasureAsync(server, 0, cancellation);
        LoadResult warmUp = await MeasureAsync(server, trial.Throughput * plan.WarmUp.TotalSeconds, cancellation);
        return await MeasureAsync(server, warmUp.Throughput * plan.Duration.TotalSeconds, cancellation);
    }

    private static ByteString ValueOf(LoadPlan plan)
    {
        byte[] value = new byte[plan.ValueBytes];
        new Random(plan.Seed).NextBytes(value);
        return ByteString.CopyFrom(value);
    }

    private async Task<LoadResult> MeasureAsync(GrpcConnection server, double wantedCalls, CancellationToken cancellation)
    {
        long calls = Math.Max((long)wantedCalls, MinCallsPerClient * plan.Clients);
        BlockDevice device = BlockDevice.Under(directory);
        IReadOnlyList<ServerSample> before = await meter.SampleAsync(cancellation);
        var start = Counters();
        string summary = await Program.RunAsync(Arguments(calls), cancellation);
        var end = Counters();
        IReadOnlyList<ServerSample> after = await meter.SampleAsync(cancellation);
        H2LoadReport report = new(summary, File.ReadLines(_log));
        File.Delete(_log); // The next run would append to it.
        Tally tally = IsRead
            ? report.CountGets(calls, await server.CallAsync(EtcdGrpc.RangePath, _get, RangeResponse.Parser, cancellation))
            : report.CountPuts(calls, await server.CallAsync(EtcdGrpc.PutPath, _put, PutResponse.Parser, cancellation));
        return new LoadResult(
            tally, report.Elapsed, ServerUse.Between(before, after), end.Written - start.Written, end.Load - start.Load,
            end.Machine - start.Machine, ImmutableDictionary<string, long>.Empty, ImmutableDictionary<string, long>.Empty);

        (long? Written, long Load, long Machine) Counters() =>
            (device.WrittenBytes(), ProcessFigures.EndedChildrenCpuMicros(), MachineCpu.BusyMicros());
    }

    private string[] Arguments(long calls) =>
    [
        $"--requests={calls}", $"--clients={plan.Connections}", $"--max-concurrent-streams={plan.Clients / plan.Connections}",
        $"--connection-inactivity-timeout={plan.RequestTimeout.TotalMilliseconds:0}ms", $"--data={_body}", $"--log-file={_log}",
        "--header=content-type: application/grpc", "--header=te: trailers",
        $"{new Uri(plan.Endpoints[0].Url, IsRead ? EtcdGrpc.RangePath : EtcdGrpc.PutPath)}",
    ];
}
