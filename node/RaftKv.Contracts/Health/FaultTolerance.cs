namespace RaftKv.Contracts.Health;

/// <summary>What the cluster can lose right now, and keep a quorum in the controller and in every shard.</summary>
/// <param name="Nodes">How many more nodes may fail, whichever they are.</param>
/// <param name="AnyZone">Whether any one zone may fail instead. It is null if no node has a zone.</param>
/// <param name="Text">Both facts as one sentence.</param>
public sealed record FaultTolerance(int Nodes, bool? AnyZone, string Text);
