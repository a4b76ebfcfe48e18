using System.Collections.Concurrent;
using RaftKv.Bench.Costs;

namespace RaftKv.Shardctl.Bench.Suites;

/// <summary>
/// What a range costs over overwritten and over large values, and what counts, small ranges and locks cost on many shards.
/// </summary>
internal static class RangesSuite
{
    public const string Name = "ranges";
    private const string Often = "often/";
    private const int OftenBytes = 300;
    private const int Writes = 15;
    private const int WritesBack = 6;
    private const string Title = "ranges, counts and locks";
    private const string Folders = "folders/";
    private const int FolderValueBytes = 100;
    private const int SmallCallsAtOnce = 24;

    public static async Task<BenchOutput> RunAsync(CompareSettings settings, StepProgress progress, CancellationToken cancellation)
    {
        CostRounds rounds = new(settings, progress, cancellation);
        await MeasureValuesAsync(settings, rounds);
        await MeasureShardsAsync(settings, rounds, shards: 8, smallGoal: 1.5);
        return await MeasureShardsAsync(settings, rounds, shards: 64, smallGoal: 3);
    }

    private static Task<BenchOutput> MeasureShardsAsync(CompareSettings settings, CostRounds rounds, int shards, double smallGoal)
    {
        const int Few = EtcdStore.KeysOfFolder;
        int folders = settings.Scaled(20_000);
        return rounds.RunAsync(Name, Title, MeasureAsync, shards);

        async Task MeasureAsync()
        {
            int keys = Few * folders;
            await rounds.PrepareAsync($"filling {shards} shards", store => store.PutFoldersAsync(Folders, folders, FolderValueBytes));
            foreach ((string call, int rows) in ((string, int)[])[("count", 0), ("first key", 1), ("first page", EtcdStore.KeysOfPage)])
                await rounds.MeasureAsync($"{shards} shards: {call} of {keys}", 0.5, store => store.CountAsync(Folders, keys, rows));
            await rounds.MeasureAsync(
                $"{shards} shards: {Few} keys", smallGoal,
                store => store.ReadAllAsync(EtcdStore.FolderOf(Folders, Random.Shared.Next(folders)), Few, FolderValueBytes),
                SmallCallsAtOnce);
            await rounds.MeasureAsync(
                $"{shards} shards: lock cycle", smallGoal,
                store => store.CycleLockAsync(EtcdStore.FolderOf("locks/", Random.Shared.Next())), SmallCallsAtOnce);
        }
    }

    private static Task<BenchOutput> MeasureValuesAsync(CompareSettings settings, CostRounds rounds)
    {
        int often = settings.Scaled(2_000);
        (int Keys, int Bytes)[] large = [(settings.Scaled(10_000), 2_100), (settings.Scaled(5_000), 8_000)];
        ConcurrentDictionary<EtcdStore, long> past = [];
        return rounds.RunAsync(Name, Title, async () =>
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
