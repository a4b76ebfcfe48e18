using System.Collections.Immutable;
using System.Diagnostics;
using RaftKv.Bench;
using RaftKv.Bench.Costs;
using RaftKv.Bench.Meters;
using RaftKv.Bench.Streams;
using RaftKv.Client;
using RaftKv.Comparisons.Servers;
using RaftKv.Contracts.Admin;

namespace RaftKv.Comparisons.Suites;

/// <summary>
/// A store beyond etcd's largest, beside one of a tenth its size. Both begin with two shards, since one never splits by itself, and split
/// those that outgrow the small store.
/// </summary>
internal static class LargeSuite
{
    public const string Name = "large";

    /// <summary>The small store then has a few pages.</summary>
    public const int MinMebibytes = 100;
    public const int MaxMebibytes = 100 * 1024;
    private const int ValueBytes = 4096;
    private const long Mebi = 1024 * 1024;
    private const int Watchers = 20;
    private const int Pages = 20;

    /// <summary>Three replicas of both stores, and half as much again for history and for the copies that splits leave.</summary>
    private const int DiskFactor = 5;
    private static readonly TimeSpan SplitPatience = TimeSpan.FromMinutes(30);
    private static readonly TimeSpan LookInterval = TimeSpan.FromSeconds(2);

    public static async Task<BenchOutput> RunAsync(CompareSettings settings, StepProgress progress, CancellationToken cancellation)
    {
        if (settings.LargeStore is not null)
        {
            using SlowDisk disk = new();
            return await new LargeStoreSuite(settings, disk, progress, cancellation).RunAsync();
        }

        (long needed, long free) = (DiskFactor * settings.LargeMebibytes, new DriveInfo(settings.Directory).AvailableFreeSpace / Mebi);
        if (free < needed)
            throw new CommandException(
                ExitCode.Usage,
                $"--large-mib {settings.LargeMebibytes}: needs {needed} MiB of disk, and {free} are free"
            );
        int tenth = settings.LargeMebibytes / 10;
        await using RaftKvCluster small = settings.NewRaftKv(2, $"{tenth} MiB"),
            large = settings.NewRaftKv(2, $"{settings.LargeMebibytes} MiB");
        RaftKvCluster[] both = [small, large];
        BenchRounds rounds = new(settings, progress, cancellation);
        List<FigureOutput> figures = [];
        foreach (RaftKvCluster cluster in both)
        {
            await rounds.StartAsync(cluster);
            using RaftKvClient admin = new(new RaftKvClientOptions { Endpoints = [.. cluster.Servers.Select(server => server.Endpoint)] });
            if ((await admin.SetConfigAsync(new ConfigRequest(MaxShardBytes: tenth * Mebi), cancellation)).Error is { } error)
                throw new CommandException(ExitCode.Unhealthy, $"{cluster.Name} did not take its max-shard-size: {error}");
            await rounds.FillAsync(cluster, Loads.Filling(KeysOf(cluster)) with { ValueBytes = ValueBytes });
            progress.Step($"waiting for the splits of {cluster.Name}");
            figures.Add(new FigureOutput("shards", cluster.Name, SpreadOutput.Of([await ShardsAsync(admin, tenth * Mebi, cancellation)])));
            progress.Step($"waiting until the shards of {cluster.Name} have purged their other halves");
            await Task.WhenAll(cluster.Servers.Select(server => server.RestAsync(SplitPatience, settings.Warn, cancellation)));
        }

        ImmutableArray<CaseOutput> cases = await rounds.RunAsync(SideBySide.Pair(PutsOf(small), PutsOf(large)));
        List<List<double>>[] pages = await rounds.TurnsAsync("pages", both, ReadPagesAsync);
        Compare("a first page, which counts, ms", pages, millis => millis[0]);
        Compare("a later page, ms", pages, millis => millis.Skip(1).Average());

        List<WatchResult>[] watches = await rounds.TurnsAsync("watchers", both, async cluster =>
        {
            await using WatchLoad load = new(cluster.Servers[0].Endpoint, Watchers, cancellation, isOfPrefix: true);
            return await load.FanOutAsync(settings.WarmUp, settings.Duration);
        });
        Compare("a watch's delivery, p50 ms", watches, result => result.Delays.PercentileMicros(0.5) / 1e3);
        Compare("a watch's delivery, p99 ms", watches, result => result.Delays.PercentileMicros(0.99) / 1e3);
        Check.None("events missing or out of order", watches.Sum(results => results.Sum(result => result.Wrong)));

        MemoryOutput[] memory =
        [
            .. both.Select(cluster => new MemoryOutput(
                cluster.Name,
                [.. cluster.Servers.Select(server => ProcessMemory.Read(server.ProcessId))],
                cases.Where(one => one.System == cluster.Name).Sum(one => one.Failures)
            )),
        ];
        string title = $"live values of {ValueBytes} bytes in shards that split at {tenth} MiB, clients at all nodes";
        return new BenchOutput(Name, title, cases, Memory: [.. memory], Figures: [.. figures]);

        int KeysOf(BenchCluster cluster) => (int)((cluster == small ? tenth : settings.LargeMebibytes) * Mebi / ValueBytes);

        IEnumerable<BenchCase> PutsOf(BenchCluster cluster) =>
            Loads
                .Spread(cluster, settings.Choice.Shapes(256))
                .Select(one => one with { Plan = one.Plan with { Keys = KeysOf(cluster), ValueBytes = ValueBytes } });

        // Each round begins at another key, so that the values are not those that were read last.
        async Task<List<double>> ReadPagesAsync(BenchCluster cluster)
        {
            using EtcdStore store = new(cluster.Servers[0].Endpoint, cancellation);
            int first = Random.Shared.Next(KeysOf(cluster) / 2);
            byte[] from = new byte[KeySpace.KeyBytes];
            KeySpace.Write(from, first);
            return await store.ReadPagesAsync("bench-", KeysOf(cluster) - first, from, Pages);
        }

        void Compare<T>(string name, List<T>[] measured, Func<T, double?> figure) =>
            figures.AddRange(FigureOutput.Pair(name, (large.Name, measured[1]), (small.Name, measured[0]), figure));
    }

    /// <summary>Waits until no shard is too large or is being split, and returns how many there are, without the controller.</summary>
    private static async Task<int> ShardsAsync(RaftKvClient admin, long maxBytes, CancellationToken cancellation)
    {
        for (long start = Stopwatch.GetTimestamp(); Stopwatch.GetElapsedTime(start) < SplitPatience; )
        {
            await Task.Delay(LookInterval, cancellation);
            IReadOnlyList<ShardInfo>? shards = (await admin.ListShardsAsync(cancellation)).Value?.Shards;
            if (shards is not null && shards.All(shard => shard.Operation is null && shard.Bytes <= maxBytes))
                return shards.Count(shard => shard.Id != 0);
        }

        throw new CommandException(
            ExitCode.Unhealthy,
            $"shards are still above {maxBytes / Mebi} MiB after {SplitPatience.TotalMinutes} min"
        );
    }
}
