namespace RaftKv.Controller;

/// <summary>A leadership that should move. It is a hint to the leader, and no entry of shard 0.</summary>
public sealed record LeaderMove(GroupId Shard, NodeId From, NodeId To);

/// <summary>What one round of the scheduler wants to begin.</summary>
public sealed record Plan(IReadOnlyList<ClusterOperation> Operations, IReadOnlyList<LeaderMove> Leaders);

public static class Scheduler
{
    public static Plan Plan(ClusterView view, ulong seed) => new([], []);
}
