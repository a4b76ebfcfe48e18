namespace RaftKv.Contracts.Health;

/// <summary>An upgrade that waits for an operator to finalize it. Until then, the nodes can go back to the earlier release.</summary>
/// <param name="Release">The release whose formats the cluster still writes, such as 1.2.</param>
/// <param name="Nodes">The nodes that run with <c>--hold-upgrade</c>.</param>
/// <param name="Waiting">The features that are unavailable meanwhile, for people.</param>
public sealed record UpgradeHold(string Release, IReadOnlyList<string> Nodes, IReadOnlyList<string> Waiting);
