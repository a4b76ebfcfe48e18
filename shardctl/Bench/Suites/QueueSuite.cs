namespace RaftKv.Shardctl.Bench.Suites;

/// <summary>What deleted keys cost the calls that look for the first live key after them, before and after a compaction.</summary>
internal static class QueueSuite
{
    public const string Name = "queue";
    private const string Queue = "queue/";
    private const string Lock = "lock/";

    public static Task<BenchOutput> RunAsync(CompareSettings settings, StepProgress progress, CancellationToken cancellation)
    {
        int deleted = settings.Scaled(100_000);
        CostRounds rounds = new(settings, progress, cancellation);
        return rounds.RunAsync(Name, $"a queue with {deleted} deleted keys, and a lock with as many earlier holders", async () =>
        {
            await rounds.PrepareAsync("writing and deleting keys", async store =>
            {
                await store.LeaveDeletedAsync(Lock, deleted);
                await store.LeaveDeletedAsync(Queue, deleted);
                await store.PutInBulkAsync(Queue, first: deleted, keys: 10);
            });
            await MeasureAsync("");
            await rounds.PrepareAsync("compacting", store => store.CompactAsync());
            await MeasureAsync(" after Compact");
        });

        async Task MeasureAsync(string when)
        {
            await rounds.MeasureAsync($"first key{when}", goal: 1, store => store.ReadFirstAsync(Queue, deleted));
            await rounds.MeasureAsync($"lock cycle{when}", goal: 1, store => store.CycleLockAsync(Lock));
        }
    }
}
