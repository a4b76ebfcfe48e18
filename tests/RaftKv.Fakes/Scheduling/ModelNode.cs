using RaftKv.Controller;

namespace RaftKv.Fakes.Scheduling;

/// <summary>What a node of a <see cref="ModelCluster"/> would report.</summary>
public sealed class ModelNode(NodeFacts facts)
{
    public NodeFacts Facts => facts;

    /// <summary>Null while it runs.</summary>
    public long? SilentSince { get; set; }

    /// <summary>Only the controller misses it.</summary>
    public bool IsHeardByPeers { get; set; }

    public bool IsPurging { get; set; }

    public MultiRaft.Health.HealthVerdict Health { get; set; }

    public long? QuorumMicros { get; set; }

    public long? NeighbourMicros { get; set; }

    public Pressure Pressure { get; set; }

    public long RoomBytes { get; set; } = long.MaxValue;

    public List<DamagedReplica> Damaged { get; } = [];
}
