using RaftKv.Raft;

namespace RaftKv.Kv;

/// <summary>
/// Tells which nodes are neighbours, which means that they have the same zone label. The labels only choose among replicas that may all
/// answer a call, so a wrong or missing label costs only time.
/// </summary>
public sealed class ZoneLabels(NodeId own, IReadOnlyDictionary<NodeId, string> labels)
{
    public static ZoneLabels None { get; } = new(default, new Dictionary<NodeId, string>());

    /// <summary>Whether this node has a label. Without one it has no neighbours.</summary>
    public bool IsLabelled { get; } = !string.IsNullOrEmpty(labels.GetValueOrDefault(own));

    /// <summary>Tells whether another node is in this node's zone.</summary>
    public bool IsNeighbour(NodeId node) => AreNeighbours(own, node);

    public bool AreNeighbours(NodeId one, NodeId other) =>
        one != other && labels.GetValueOrDefault(one) is { Length: > 0 } zone && zone == labels.GetValueOrDefault(other);
}
