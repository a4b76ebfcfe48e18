namespace RaftKv.Kv;

/// <summary>
/// When the next step of the sweep is due. A step may read its values from the disk while requests wait. So a busy shard sweeps one and a
/// half times what it writes, and some more; any other sweeps at once. Only the leader's pace counts, and it is not replicated.
/// </summary>
internal sealed class SweepPace
{
    /// <summary>What a row costs beside its bytes.</summary>
    private const ulong RowBytes = 160;

    /// <summary>"Some more": 4 MB a second.</summary>
    private const ulong BytesPerMilli = 4_000;

    /// <summary>Of the last step: what it cost if the shard was busy, and how the shard stood then.</summary>
    private ulong _cost;
    private ShardMeta _then;

    /// <summary>The shard counts as busy if it has made more than a revision a millisecond since the step before.</summary>
    public void OnSwept(int rows, long valueBytes, in ShardMeta meta)
    {
        bool isBusy = _then.ShardTimeMillis > 0 && meta.Revision - _then.Revision > meta.ShardTimeMillis - _then.ShardTimeMillis;
        (_cost, _then) = (isBusy ? ((ulong)rows * RowBytes) + (ulong)valueBytes : 0, meta);
    }

    public ulong DueMillis(in ShardMeta meta)
    {
        ulong written = meta.WrittenBytes - _then.WrittenBytes + ((meta.Revision - _then.Revision) * RowBytes);
        ulong owed = _cost - Math.Min(_cost, written * 3 / 2);
        return Math.Max(meta.ShardTimeMillis, _then.ShardTimeMillis + (owed / BytesPerMilli));
    }
}
