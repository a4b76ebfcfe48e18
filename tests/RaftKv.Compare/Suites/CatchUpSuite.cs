using System.Collections.Concurrent;
using RaftKv.Bench.Costs;

namespace RaftKv.Comparisons.Suites;

/// <summary>What it costs when many watchers of quiet keys resume far back, as they do after a reconnect.</summary>
internal static class CatchUpSuite
{
    public const string Name = "catch-up";
    private const string Quiet = "quiet/";
    private const int Watchers = 200;

    public static Task<BenchOutput> RunAsync(CompareSettings settings, StepProgress progress, CancellationToken cancellation)
    {
        int revisions = settings.Scaled(10_000);
        ConcurrentDictionary<EtcdStore, long> from = [];
        CostRounds rounds = new(settings, progress, cancellation);
        return rounds.RunAsync(Name, $"{Watchers} watchers of a quiet key each resume {revisions} revisions back", async () =>
        {
            await rounds.PrepareAsync("writing other keys", async store =>
            {
                from[store] = await store.PutEachAsync("first/", keys: 1, valueBytes: 0);
                await store.PutEachAsync("busy/", revisions, valueBytes: 50);
                await store.PutInBulkAsync(Quiet, first: 0, Watchers);
            });
            await rounds.MeasureAsync("on one stream", store => store.CatchUpAsync(Quiet, Watchers, streams: 1, from[store]));
            await rounds.MeasureAsync("on a stream each", store => store.CatchUpAsync(Quiet, Watchers, Watchers, from[store]));
        });
    }
}
