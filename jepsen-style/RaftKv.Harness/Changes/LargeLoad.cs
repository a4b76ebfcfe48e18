using System.Collections.Immutable;
using System.Diagnostics;
using RaftKv.Bench;
using RaftKv.Contracts;
using RaftKv.Contracts.Admin;
using RaftKv.Harness.Cluster;
using RaftKv.Harness.Failover;

namespace RaftKv.Harness.Changes;

/// <summary>The load of a round with large shards: large values that fill them, and then small puts to other keys in two lanes.</summary>
/// <param name="mebibytes">The size of all large values together.</param>
internal sealed class LargeLoad(int mebibytes)
{
    private const int FillClients = 64;
    private const int FillValueBytes = 4096;
    private const int PutKeys = 100_000;
    private readonly int _fillKeys = mebibytes * (Limits.Mebi / FillValueBytes);

    public long FilledBytes => (long)_fillKeys * FillValueBytes;

    /// <summary>Returns the longest time between two timestamps in which a lane had no put acknowledged.</summary>
    public static double GapMillis(long[] acknowledged, long from, long to) =>
        1e3 * WriteGap.Longest(acknowledged, from, to).Length / Stopwatch.Frequency;

    /// <summary>Returns the time from the controller's decision until it has recorded the end. Throws if the operation failed.</summary>
    public static TimeSpan DurationOf(OperationInfo ended) => ended.State == OperationStates.Done
        ? ended.EndedAt!.Value - ended.StartedAt
        : throw new LoadException($"operation {ended.Id} is undone: {ended.Note}");

    public LoadPlan FillPlan(IEnumerable<HarnessNode> nodes) =>
        PlanOf(nodes, FillClients) with { Keys = _fillKeys, ValueBytes = FillValueBytes };

    /// <summary>Half of the clients write to each of the first two of <paramref name="ranges"/> equal hash ranges.</summary>
    /// <remarks>The rate counts the puts a second of all clients together. Zero means no limit.</remarks>
    public LoadPlan PutPlan(IEnumerable<HarnessNode> nodes, int ranges, int clients, int rate)
    {
        int keys = _fillKeys + PutKeys;
        ImmutableArray<ImmutableArray<int>> lanes = KeySpace.LanesOf(ShardMap.Initial(["n1"], ranges, 1), [1, 2], keys);
        return PlanOf(nodes, clients) with
        {
            Keys = keys,
            Lanes = [.. lanes.Select(lane => lane.RemoveAll(key => key < _fillKeys))],
            Pace = rate == 0 ? TimeSpan.Zero : TimeSpan.FromSeconds(1) * clients / rate,
        };
    }

    private static LoadPlan PlanOf(IEnumerable<HarnessNode> nodes, int clients) => new()
    {
        Protocol = LoadProtocol.RaftKvHttp1,
        Endpoints = [.. nodes.Select(node => node.Client)],
        Clients = clients,
        Connections = clients,
    };
}
