namespace RaftKv.Contracts.Health;

/// <summary>How a node's wall clock differs from the clocks of the other nodes.</summary>
/// <param name="AheadMillis">This is negative if the clock is behind.</param>
/// <param name="IsDisputed">No majority agrees on the time, so this clock may be the right one.</param>
public sealed record ClockSkew(long AheadMillis, bool IsDisputed);
