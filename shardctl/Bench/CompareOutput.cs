using System.Collections.Immutable;
using System.ComponentModel;
using RaftKv.Bench;
using RaftKv.Bench.Meters;

namespace RaftKv.Shardctl.Bench;

// These records are the output of bench compare -o json, which is as stable as the documents of OutputJson. The manual shows their
// descriptions. A value is null if it is unknown or does not apply, and each ratio is taken within a round.

/// <summary>The whole output.</summary>
internal sealed record CompareOutput(EnvironmentOutput Environment, ImmutableArray<BenchOutput> Benches);

[Description("The test setup.")]
internal sealed record EnvironmentOutput(
    string RaftKvProgram, string? EtcdProgram, string? EtcdVersion, int Cores, string Kernel, string Filesystem,
    [Description("of the minute before the run")] double LoadAverage, int Rounds, [Description("of each measurement")] double Seconds,
    double WarmUpSeconds, int Seed, [Description("a description")] string? Peer = null, double FirstWarmUpSeconds = 0,
    string? Processor = null, [Description("if `--round-trip-ms` is given")] double? RoundTripMillis = null);

[Description("One benchmark. Its lists are null unless they apply to it.")]
internal sealed record BenchOutput(
    string Bench, string Title, ImmutableArray<FindingOutput> Findings, ImmutableArray<CaseOutput>? Loads = null,
    ImmutableArray<IdleOutput>? Idle = null, ImmutableArray<KillsOutput>? Kills = null,
    ImmutableArray<AllocationOutput>? Allocations = null, ImmutableArray<PrefixOutput>? Prefix = null,
    ImmutableArray<MemoryOutput>? Memory = null, ImmutableArray<WatchersOutput>? Watchers = null,
    ImmutableArray<IdleWatchersOutput>? IdleWatchers = null, ImmutableArray<LeasesOutput>? Leases = null,
    ImmutableArray<CostOutput>? Costs = null, ImmutableArray<FigureOutput>? Figures = null,
    ImmutableArray<CallLatencyOutput>? Latencies = null);

[Description("How long one caller waits for one kind of call.")]
internal sealed record CallLatencyOutput(
    string Call, string System, [Description("the mean of the nodes' medians")] SpreadOutput? Millis, SpreadOutput? RoundTrips,
    [Description("of the time, to etcd's")] SpreadOutput? Ratio, [Description("to the baseline's")] SpreadOutput? BaselineRatio,
    [Description("the median at each node")] ImmutableArray<double?> NodeMillis, [Description("in all rounds")] long Failures);

[Description("One figure of one cluster.")]
internal sealed record FigureOutput(
    [Description("a description with its unit")] string Figure, string System, SpreadOutput? Value,
    [Description("to the benchmark's baseline")] SpreadOutput? Ratio = null)
{
    /// <summary>The figure of the second cluster, and then that of the first with the ratio to it.</summary>
    public static FigureOutput[] Pair<T>(
        string name, (string System, IEnumerable<T> Rounds) own, (string System, IEnumerable<T> Rounds) other, Func<T, double?> figure) =>
    [
        new(name, other.System, SpreadOutput.Of(other.Rounds, figure)),
        new(name, own.System, SpreadOutput.Of(own.Rounds, figure), SpreadOutput.OfRatios(own.Rounds, other.Rounds, figure)),
    ];
}

[Description("The CPU time that servers spend on one call.")]
internal sealed record CostOutput(
    string Load, SpreadOutput RaftKvMicros, SpreadOutput? EtcdMicros, [Description("to etcd")] SpreadOutput? Ratio,
    [Description("the highest acceptable ratio")] double Goal);

[Description("A figure that the benchmark checks.")]
internal sealed record FindingOutput(string Figure, double? Value, [Description("as text")] string Goal, bool? IsReached);

/// <summary>The median of several rounds, and how far they lie apart.</summary>
internal sealed record SpreadOutput(double Median, double Lowest, double Highest)
{
    /// <summary>Null when there are no figures, or one of them is not known.</summary>
    public static SpreadOutput? Of(IEnumerable<double?> figures)
    {
        double?[] all = [.. figures.Order()];
        if (all.Length == 0 || all[0] is null) return null;
        double median = Quantile.Median(all.OfType<double>());
        return new SpreadOutput(LoadOutput.Round(median), LoadOutput.Round(all[0]!.Value), LoadOutput.Round(all[^1]!.Value));
    }

    public static SpreadOutput? Of<T>(IEnumerable<T> rounds, Func<T, double?> figure) => Of(rounds.Select(figure));

    /// <summary>Of the ratios within each round.</summary>
    public static SpreadOutput? OfRatios<T>(IEnumerable<T> rounds, IEnumerable<T> others, Func<T, double?> figure) =>
        Of(rounds.Zip(others, (mine, its) => figure(its) is > 0 and var unit ? figure(mine) / unit : null));
}

[Description("One load on one cluster.")]
internal sealed record CaseOutput(
    string Load, string System, [Description("the cluster and load that the ratios refer to")] string? ComparedWith,
    SpreadOutput? OperationsPerSecond, [Description("of the operations per second")] SpreadOutput? Ratio, SpreadOutput? P50Micros,
    SpreadOutput? P99Micros, SpreadOutput? P99Ratio, SpreadOutput? CpuMicrosPerOperation, SpreadOutput? ClientCpuMicrosPerOperation,
    SpreadOutput? DeviceBytesPerOperation, SpreadOutput? LogSyncsPerOperation,
    [Description("used by other programs")] SpreadOutput? OthersBusyCores, [Description("in all rounds")] long Failures,
    [Description("each as in `bench -o json`")] ImmutableArray<LoadOutput> Rounds);

[Description("A cluster without clients.")]
internal sealed record IdleOutput(
    string System, int Shards, double Seconds, [Description("of all servers together")] double CoreShare,
    [Description("each as in `bench -o json`")] ImmutableArray<UseOutput> Servers,
    [Description("per server")] ImmutableArray<double?> AllocatedBytesPerSecond,
    [Description("the garbage collector's settings")] string? Gc);

[Description("How long no write to a killed leader's shards succeeded.")]
internal sealed record KillsOutput(
    string System, int Shards, int Clients, SpreadOutput? LongestGapMillis, [Description("per kill")] ImmutableArray<double> GapMillis);

[Description("What a put allocates on the managed heap.")]
internal sealed record AllocationOutput(
    string Load, double PutsPerSecond, double? LeaderBytesPerPut, ImmutableArray<double?> FollowerBytesPerPut);

[Description("Reads of many keys by their prefix.")]
internal sealed record PrefixOutput(
    string System, SpreadOutput? MeanMicros, [Description("speed relative to etcd")] SpreadOutput? Ratio,
    [Description("of the leader, before the first read")] long ResidentBeforeBytes,
    [Description("of the leader, since its start")] long PeakResidentBytes, ImmutableArray<PrefixRoundOutput> Rounds);

[Description("One round of reads by prefix.")]
internal sealed record PrefixRoundOutput(int Reads, double MeanMicros, long ResidentBeforeBytes, long PeakResidentBytes);

[Description("A cluster that holds many keys.")]
internal sealed record MemoryOutput(string System, ImmutableArray<ProcessMemory> Servers, [Description("failed reads")] long Failures);

[Description("The cores used by all servers, by the load generator, and by other programs.")]
internal sealed record CoresOutput(double Servers, double Load, double Others);

[Description("Many watchers of one key.")]
internal sealed record WatchersOutput(
    string System, [Description("whether a watcher that never reads was added")] bool HasStalled, SpreadOutput? P99Micros,
    [Description("to etcd")] SpreadOutput? P99Ratio, ImmutableArray<WatchersRoundOutput> Rounds);

[Description("One round of watching. If events are missing, the percentiles are lower bounds.")]
internal sealed record WatchersRoundOutput(
    long Expected, long Delivered, long OutOfOrder, long FailedPuts, long P50Micros, long P99Micros,
    [Description("of the leader, in this round")] long PeakResidentBytes, CoresOutput Cores);

[Description("The server that holds many idle watchers.")]
internal sealed record IdleWatchersOutput(
    string System, SpreadOutput? ResidentBytes, SpreadOutput? GrowthBytes, ImmutableArray<IdleWatchersRoundOutput> Rounds);

[Description("The server's memory before and after the watchers are created.")]
internal sealed record IdleWatchersRoundOutput(ProcessMemory Before, ProcessMemory After);

[Description("A cluster whose leases are renewed.")]
internal sealed record LeasesOutput(
    string System, SpreadOutput? ServerCores, [Description("renewals that got no answer or found no lease")] long Failures,
    ImmutableArray<LeasesRoundOutput> Rounds);

[Description("One round of renewals.")]
internal sealed record LeasesRoundOutput(double RenewalsPerSecond, CoresOutput Cores);
