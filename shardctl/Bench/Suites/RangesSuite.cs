using System.Collections.Concurrent;
using RaftKv.Bench.Costs;

namespace RaftKv.Shardctl.Bench.Suites;

/// <summary>What a range costs over values that were often overwritten, and over large ones.</summary>
internal static class RangesSuite
{
    public const string Name = "ranges";
    private const string Often = "often/";
    private const int OftenBytes = 300;
    private const int Writes = 15;
    private const int WritesBack = 6;

    public static Task<BenchOutput> RunAsync(CompareSettings settings, StepProgress progress, CancellationToken cancellation)
    {
        int often = settings.Scaled(2_000);
        (int Keys, int Bytes)[] large = [(settings.Scaled(10_000), 2_100), (settings.Scaled(5_000), 8_000)];
        ConcurrentDictionary<EtcdStore, long> past = [];
        CostRounds rounds = new(settings, progress, cancellation);
        return rounds.RunAsync(Name, "one range over all values of a prefix", async () =>
        {
            // The large values come last, and push the others from memory into files.
            await rounds.PrepareAsync("writing values", async store =>
            {
                for (int write = 1; write <= Writes; write++)
                {
                    long revision = await store.PutEachAsync(Often, often, OftenBytes);
                    if (write == Writes - WritesBack) past[store] = revision;
                }

                foreach ((int keys, int bytes) in large) await store.PutEachAsync($"{bytes}/", keys, bytes);
            });
            string overwritten = $"{often} of {OftenBytes} bytes, written {Writes} times";
            await rounds.MeasureAsync(overwritten, goal: 1, store => store.ReadAllAsync(Often, often, OftenBytes));
            await rounds.MeasureAsync(
                $"{overwritten}, {WritesBack} writes earlier", goal: 1.5, store => store.ReadAllAsync(Often, often, OftenBytes, past[store]));
            foreach ((int keys, int bytes) in large)
                await rounds.MeasureAsync($"{keys} of {bytes} bytes", goal: 1, store => store.ReadAllAsync($"{bytes}/", keys, bytes));
        });
    }
}
