using RaftKv.MultiRaft.Wire;

namespace RaftKv.Kv;

/// <summary>The keys with a ttl, by deadline. Invariant: one deadline row for each live key with a ttl. Owned by APPLY.</summary>
internal sealed class TtlIndex(ShardBatch shard)
{
    private readonly ByteWriter _key = new();
    private ulong _lockedUntilMillis;

    public DeadlineRows Deadlines { get; } = new(shard, RowLayout.TtlDeadlineTag);

    /// <summary>When an entry should expire keys.</summary>
    public ulong? NextMillis => DeadlineRows.NotBefore(Deadlines.NextMillis, _lockedUntilMillis);

    /// <summary>The row of this deadline has stayed, because a transaction holds its key.</summary>
    public void OnLocked(ulong deadline)
    {
        Deadlines.Note(deadline);
        _lockedUntilMillis = shard.Meta.ShardTimeMillis + DeadlineRows.LockedMillis;
    }

    public void Replace(ReadOnlySpan<byte> key, in KeyVersion replaced, in KeyVersion version)
    {
        if (replaced.HasValue && replaced.DeadlineMillis != 0) shard.Rows.Delete(RowLayout.TtlDeadlineKey(_key, key, replaced));
        if (version.DeadlineMillis == 0) return;
        shard.Rows.Put(RowLayout.TtlDeadlineKey(_key, key, version), default);
        Deadlines.Note(version.DeadlineMillis);
    }
}
