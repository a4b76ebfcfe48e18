using System.Collections.Immutable;
using RaftKv.Bench.Meters;

namespace RaftKv.Shardctl.Bench;

// What bench compare -o json writes; as stable as the documents of OutputJson.

/// <summary>bench compare.</summary>
internal sealed record CompareOutput(EnvironmentOutput Environment, ImmutableArray<BenchOutput> Benches);

/// <summary>Where and with what it was measured.</summary>
/// <param name="EtcdProgram">Null when etcd took no part.</param>
/// <param name="EtcdVersion">As etcd says it.</param>
/// <param name="Peer">What RaftKv was compared with, in words; null when it was measured alone.</param>
/// <param name="LoadAverage">Of the minute before the comparison began: what else the machine had to do.</param>
/// <param name="Seconds">How long each load was measured in each round.</param>
internal sealed record EnvironmentOutput(
    string RaftKvProgram, string? EtcdProgram, string? EtcdVersion, int Cores, string Kernel, string Filesystem, double LoadAverage,
    int Rounds, double Seconds, double WarmUpSeconds, int Seed, string? Peer = null, double FirstWarmUpSeconds = 0);

/// <summary>One bench. It has the lists that belong to it; the others are null.</summary>
internal sealed record BenchOutput(
    string Bench, string Title, ImmutableArray<FindingOutput> Findings, ImmutableArray<CaseOutput>? Loads = null, ImmutableArray<IdleOutput>? Idle = null,
    ImmutableArray<KillsOutput>? Kills = null, ImmutableArray<AllocationOutput>? Allocations = null,
    ImmutableArray<PrefixOutput>? Prefix = null, ImmutableArray<MemoryOutput>? Memory = null,
    ImmutableArray<WatchersOutput>? Watchers = null,
    ImmutableArray<IdleWatchersOutput>? IdleWatchers = null, ImmutableArray<LeasesOutput>? Leases = null,
    ImmutableArray<CostOutput>? Costs = null, ImmutableArray<FigureOutput>? Figures = null);

/// <summary>A figure of one cluster, in several rounds.</summary>
/// <param name="Figure">In words, with its unit.</param>
/// <param name="Ratio">To the figure that the bench compares it with, taken within each round.</param>
internal sealed record FigureOutput(string Figure, string System, SpreadOutput? Value, SpreadOutput? Ratio = null)
{
    /// <summary>The figure of the second cluster, and then that of the first with the ratio to it.</summary>
    public static FigureOutput[] Pair<T>(
        string name, (string System, IEnumerable<T> Rounds) own, (string System, IEnumerable<T> Rounds) other, Func<T, double?> figure) =>
    [
        new(name, other.System, SpreadOutput.Of(other.Rounds, figure)),
        new(name, own.System, SpreadOutput.Of(own.Rounds, figure), SpreadOutput.OfRatios(own.Rounds, other.Rounds, figure)),
    ];
}

/// <summary>The processor time that a server spends on one call, in several rounds.</summary>
/// <param name="EtcdMicros">Null when etcd took no part.</param>
/// <param name="Ratio">To etcd's, taken within each round.</param>
/// <param name="Goal">The highest ratio that is good.</param>
internal sealed record CostOutput(string Load, SpreadOutput RaftKvMicros, SpreadOutput? EtcdMicros, SpreadOutput? Ratio, double Goal);

/// <summary>A figure that has a goal.</summary>
/// <param name="Goal">In words.</param>
internal sealed record FindingOutput(string Figure, double? Value, string Goal, bool? IsReached);

/// <summary>The median of several rounds, and how far they lie apart.</summary>
internal sealed record SpreadOutput(double Median, double Lowest, double Highest)
{
    /// <summary>Null when there are no figures, or one of them is not known.</summary>
    public static SpreadOutput? Of(IEnumerable<double?> figures)
    {
        double?[] all = [.. figures.Order()];
        if (all.Length == 0 || all[0] is null) return null;
        double median = (all[(all.Length - 1) / 2]!.Value + all[all.Length / 2]!.Value) / 2;
        return new SpreadOutput(LoadOutput.Round(median), LoadOutput.Round(all[0]!.Value), LoadOutput.Round(all[^1]!.Value));
    }

    public static SpreadOutput? Of<T>(IEnumerable<T> rounds, Func<T, double?> figure) => Of(rounds.Select(figure));

    /// <summary>Of the ratios within each round.</summary>
    public static SpreadOutput? OfRatios<T>(IEnumerable<T> rounds, IEnumerable<T> others, Func<T, double?> figure) =>
        Of(rounds.Zip(others, (mine, its) => figure(its) is > 0 and var unit ? figure(mine) / unit : null));
}

/// <summary>One load on one cluster, in several rounds.</summary>
/// <param name="ComparedWith">The cluster and load that the ratios refer to. Null when it is compared with none.</param>
/// <param name="Ratio">Ratio of the operations per second, taken within each round.</param>
/// <param name="P99Ratio">Ratio of the 99th percentiles, taken within each round.</param>
/// <param name="OthersBusyCores">Cores that were kept busy by processes outside the comparison.</param>
/// <param name="Failures">Failed requests of all rounds. <paramref name="Rounds"/> has them by kind and reason.</param>
internal sealed record CaseOutput(
    string Load, string System, string? ComparedWith, SpreadOutput? OperationsPerSecond, SpreadOutput? Ratio, SpreadOutput? P50Micros, SpreadOutput? P99Micros, SpreadOutput? P99Ratio,
    SpreadOutput? CpuMicrosPerOperation, SpreadOutput? ClientCpuMicrosPerOperation, SpreadOutput? DeviceBytesPerOperation, SpreadOutput? LogSyncsPerOperation, SpreadOutput? OthersBusyCores, long Failures,
    ImmutableArray<LoadOutput> Rounds);

/// <summary>A cluster without clients.</summary>
/// <param name="CoreShare">CPU time of all its processes, as a share of one core.</param>
/// <param name="AllocatedBytesPerSecond">What each server allocated on its managed heap.</param>
/// <param name="Gc">How the garbage collector is set up. Null when there is none.</param>
internal sealed record IdleOutput(string System, int Shards, double Seconds, double CoreShare, ImmutableArray<UseOutput> Servers, ImmutableArray<double?> AllocatedBytesPerSecond, string? Gc);

/// <summary>After each kill of a leader: how long no write to its shards succeeded.</summary>
internal sealed record KillsOutput(string System, int Shards, int Clients, SpreadOutput? LongestGapMillis, ImmutableArray<double> GapMillis);

/// <summary>What a put allocates on the managed heap.</summary>
internal sealed record AllocationOutput(string Load, double PutsPerSecond, double? LeaderBytesPerPut, ImmutableArray<double?> FollowerBytesPerPut);

/// <summary>Reads of many keys by their prefix, in several rounds.</summary>
/// <param name="Ratio">Speed as a multiple of etcd's, taken within each round.</param>
/// <param name="ResidentBeforeBytes">Of the leader, before the first read.</param>
/// <param name="PeakResidentBytes">Of the leader, since it started.</param>
internal sealed record PrefixOutput(
    string System, SpreadOutput? MeanMicros, SpreadOutput? Ratio, long ResidentBeforeBytes, long PeakResidentBytes, ImmutableArray<PrefixRoundOutput> Rounds);

/// <summary>One round of <see cref="PrefixOutput"/>.</summary>
internal sealed record PrefixRoundOutput(int Reads, double MeanMicros, long ResidentBeforeBytes, long PeakResidentBytes);

/// <summary>A cluster that holds many keys.</summary>
/// <param name="Failures">Of the reads before the measurement.</param>
internal sealed record MemoryOutput(string System, ImmutableArray<ProcessMemory> Servers, long Failures);

/// <summary>Cores kept busy by the three servers together, by the load itself, and by other processes.</summary>
internal sealed record CoresOutput(double Servers, double Load, double Others);

/// <summary>Many watchers of one key, in several rounds.</summary>
/// <param name="HasStalled">Whether there was one more watcher, which never read.</param>
/// <param name="P99Ratio">To etcd's, taken within each round.</param>
internal sealed record WatchersOutput(
    string System, bool HasStalled, SpreadOutput? P99Micros, SpreadOutput? P99Ratio, ImmutableArray<WatchersRoundOutput> Rounds);

/// <summary>One round of <see cref="WatchersOutput"/>. If events are missing, the percentiles are lower bounds.</summary>
/// <param name="PeakResidentBytes">Of the leader, within this round.</param>
internal sealed record WatchersRoundOutput(
    long Expected, long Delivered, long OutOfOrder, long FailedPuts, long P50Micros, long P99Micros, long PeakResidentBytes,
    CoresOutput Cores);

/// <summary>The server that holds many idle watchers, in several rounds.</summary>
internal sealed record IdleWatchersOutput(
    string System, SpreadOutput? ResidentBytes, SpreadOutput? GrowthBytes, ImmutableArray<IdleWatchersRoundOutput> Rounds);

/// <summary>One round of <see cref="IdleWatchersOutput"/>: the server without the watchers, and with them.</summary>
internal sealed record IdleWatchersRoundOutput(ProcessMemory Before, ProcessMemory After);

/// <summary>A cluster whose leases are renewed, in several rounds.</summary>
/// <param name="Failures">Renewals that were not answered, or found their lease gone.</param>
internal sealed record LeasesOutput(string System, SpreadOutput? ServerCores, long Failures, ImmutableArray<LeasesRoundOutput> Rounds);

/// <summary>One round of <see cref="LeasesOutput"/>.</summary>
internal sealed record LeasesRoundOutput(double RenewalsPerSecond, CoresOutput Cores);
