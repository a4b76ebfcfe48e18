using System.Collections.Immutable;
using System.Diagnostics;
using RaftKv.Bench.Costs;
using RaftKv.Client;
using RaftKv.Contracts.Admin;
using RaftKv.Shardctl.Bench.Servers;

namespace RaftKv.Shardctl.Bench.Suites;

/// <summary>
/// Compares a cluster that has merged from 64 shards down to 8 with one that began with 8. Both are filled before the merges.
/// </summary>
internal static class MergedSuite
{
    public const string Name = "merged";
    private const int Many = 64;
    private const int Few = 8;
    private const double Goal = 0.8;
    private const string Folders = "folders/";
    private const int ValueBytes = 100;
    private const int RangesAtOnce = 24;
    private static readonly TimeSpan Patience = TimeSpan.FromMinutes(30);
    private static readonly TimeSpan RestPatience = TimeSpan.FromMinutes(1);
    private static readonly TimeSpan LookInterval = TimeSpan.FromMilliseconds(500);

    public static async Task<BenchOutput> RunAsync(CompareSettings settings, StepProgress progress, CancellationToken cancellation)
    {
        int folders = settings.Scaled(20_000);
        await using RaftKvCluster born = settings.NewRaftKv(Few, $"{Few} shards"), merged = settings.NewRaftKv(Many, $"{Many} to {Few}");
        BenchRounds rounds = new(settings, progress, cancellation);
        await FillAsync(born);
        await RestAsync(born);
        await FillAsync(merged);
        progress.Step($"merging {Many} shards down to {Few}");
        TimeSpan took = await MergeDownAsync(merged, progress, cancellation);
        await RestAsync(merged);

        ImmutableArray<CaseOutput> cases = await rounds.RunAsync(SideBySide.Pair(PutsOf(born), PutsOf(merged)));
        List<double>[] ranges = await rounds.TurnsAsync("small ranges", [born, merged], RangesPerSecondAsync);
        string ofRanges = $"ranges of {EtcdStore.KeysOfFolder} keys a second";
        FigureOutput[] rates = FigureOutput.Pair(ofRanges, (merged.Name, ranges[1]), (born.Name, ranges[0]), rate => rate);
        return new BenchOutput(
            Name, $"{Many} shards merged down to {Few}, and {Few} from the start, clients at all nodes",
            [.. Findings.Throughputs(cases, Goal), Findings.AtLeast($"{ofRanges}, to {born.Name}", rates[^1].Ratio?.Median, Goal)], cases,
            Figures: [new("time to merge down, s", merged.Name, SpreadOutput.Of([took.TotalSeconds])), .. rates]);

        async Task FillAsync(RaftKvCluster cluster)
        {
            await rounds.StartAsync(cluster);
            progress.Step($"writing the keys of {cluster.Name}");
            using EtcdStore store = new(cluster.Servers[0].Endpoint, cancellation);
            await store.PutFoldersAsync(Folders, folders, ValueBytes);
        }

        Task RestAsync(RaftKvCluster cluster) => Task.WhenAll(cluster.Servers.Select(one => one.RestAsync(RestPatience, cancellation)));

        IEnumerable<BenchCase> PutsOf(BenchCluster cluster) => Loads.Spread(cluster, settings.Choice.Shapes(256));

        async Task<double> RangesPerSecondAsync(BenchCluster cluster)
        {
            await ReadFoldersAsync(cluster, folders, settings.WarmUp, cancellation);
            return await ReadFoldersAsync(cluster, folders, settings.Duration, cancellation);
        }
    }

    /// <summary>Reads random folders at all nodes, and returns how many it has read in a second.</summary>
    private static async Task<double> ReadFoldersAsync(BenchCluster cluster, int folders, TimeSpan duration, CancellationToken cancellation)
    {
        long start = Stopwatch.GetTimestamp();
        int[] calls = await Task.WhenAll(cluster.Servers.Select(async server =>
        {
            using EtcdStore store = new(server.Endpoint, cancellation);
            IEnumerable<int> callers = Enumerable.Range(0, RangesAtOnce / cluster.Servers.Count);
            return (await Task.WhenAll(callers.Select(_ => CostRounds.RepeatAsync(() => ReadAsync(store), duration)))).Sum();
        }));
        return calls.Sum() / Stopwatch.GetElapsedTime(start).TotalSeconds;

        Task ReadAsync(EtcdStore store) =>
            store.ReadAllAsync(EtcdStore.FolderOf(Folders, Random.Shared.Next(folders)), EtcdStore.KeysOfFolder, ValueBytes);
    }

    /// <summary>Returns the time from the controller's decision until it has recorded the end.</summary>
    private static async Task<TimeSpan> MergeDownAsync(RaftKvCluster cluster, StepProgress progress, CancellationToken cancellation)
    {
        using RaftKvClient admin = new(new RaftKvClientOptions { Endpoints = [.. cluster.Servers.Select(server => server.Endpoint)] });
        OperationInfo operation = ValueOf(await admin.MergeShardsAsync(new MergeDownRequest(Few), cancellation));
        for (long start = Stopwatch.GetTimestamp(); operation.IsOpen && Stopwatch.GetElapsedTime(start) < Patience;)
        {
            progress.Detail($"{operation.ShardCount} shards");
            await Task.Delay(LookInterval, cancellation);
            operation = (await admin.GetOperationAsync(operation.Id, cancellation)).Value ?? operation;
        }

        return operation.State == OperationStates.Done
            ? operation.EndedAt!.Value - operation.StartedAt
            : throw new CommandException(ExitCode.Unhealthy, $"the merges are {operation.State}: {operation.Note ?? operation.WaitsFor}");

        static OperationInfo ValueOf(AdminResult<OperationInfo> answer) =>
            answer.Value ?? throw new CommandException(ExitCode.Unhealthy, $"the merges did not begin: {answer.Error}");
    }
}
