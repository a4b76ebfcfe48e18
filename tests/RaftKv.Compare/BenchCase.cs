using RaftKv.Bench;
using RaftKv.Comparisons.Servers;

namespace RaftKv.Comparisons;

/// <summary>A load, and the cluster it is put on.</summary>
/// <param name="Load">What it is called in the tables.</param>
/// <param name="Plan">Endpoints and times are filled in for each run.</param>
/// <param name="IsSpread">Whether clients are connected to all servers, and not only to the leader.</param>
internal sealed record BenchCase(string Load, BenchCluster Cluster, LoadPlan Plan, bool IsSpread = false)
{
    /// <summary>The client library that makes the load. Null when a load generator does.</summary>
    public string? Library { get; init; }

    /// <summary>What the tables call the measured system.</summary>
    public string System => Library ?? Cluster.Name;

    /// <summary>The case of the same rounds that this one is compared with.</summary>
    public BenchCase? ComparedWith { get; init; }

    /// <summary>
    /// Runs a plan in place of the usual way. Every run has a seed of its own, by which a bench can keep what else it has measured.
    /// </summary>
    public Func<LoadPlan, Task<LoadResult>>? Run { get; init; }
}
