using RaftKv.Bench.Costs;
using RaftKv.Shardctl.Bench.Servers;

namespace RaftKv.Shardctl.Bench.Suites;

/// <summary>Whether the time for all pages of a range grows with its keys, and not with their square.</summary>
internal static class PagesSuite
{
    public const string Name = "pages";
    private const int ValueBytes = 256;
    private const double Goal = 12;

    public static async Task<BenchOutput> RunAsync(CompareSettings settings, StepProgress progress, CancellationToken cancellation)
    {
        int few = settings.Scaled(100_000);
        int[] sizes = [few, 10 * few];
        List<FigureOutput> figures = [];
        List<FindingOutput> findings = [];
        foreach (int shards in (int[])[1, 8])
        {
            await using RaftKvCluster cluster = settings.NewRaftKv(shards, shards == 1 ? "1 shard" : $"{shards} shards");
            progress.Step($"starting {cluster.Name}, and writing its keys");
            await cluster.StartAsync(cancellation);
            using EtcdStore store = new((await cluster.LeaderAsync(cancellation)).Endpoint, cancellation);
            foreach (int keys in sizes) await store.PutInBulkAsync($"{keys}/", first: 0, keys, ValueBytes);
            foreach (BenchServer server in cluster.Servers) await server.RestAsync(TimeSpan.FromMinutes(1), cancellation);
            await CostRounds.RepeatAsync(() => ReadAsync(few), settings.WarmUp);
            Dictionary<int, List<double>> millis = sizes.ToDictionary(keys => keys, _ => new List<double>());
            foreach ((int round, int keys) in settings.Turns(sizes))
            {
                progress.Step($"round {round} of {settings.Rounds}: {cluster.Name}, {keys} keys");
                millis[keys].Add((await ReadAsync(keys)).Sum());
            }

            figures.AddRange(FigureOutput.Pair($"{cluster.Name}: all pages, ms", RoundsOf(sizes[1]), RoundsOf(few), time => time));
            findings.Add(Findings.AtMost($"{cluster.Name}: time for {sizes[1]} keys to that for {few}", figures[^1].Ratio?.Median, Goal));

            Task<List<double>> ReadAsync(int keys) => store.ReadPagesAsync($"{keys}/", keys);
            (string, IEnumerable<double>) RoundsOf(int keys) => ($"{keys} keys", millis[keys]);
        }

        return new BenchOutput(Name, $"all pages of {EtcdStore.KeysOfPage} keys at one revision, over gRPC", [.. findings], Figures: [.. figures]);
    }
}
