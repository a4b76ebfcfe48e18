namespace RaftKv.Contracts.Health;

/// <summary>A shard that refuses new UUIDv7 idempotency keys, because it has already forgotten writes with later timestamps.</summary>
/// <param name="Until">The latest timestamp that the shard refuses.</param>
public sealed record FutureFloor(ulong Shard, DateTimeOffset Until);
