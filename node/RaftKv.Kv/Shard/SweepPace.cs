namespace RaftKv.Kv;

/// <summary>
/// When the next step of the sweep is due. A step may read its values from the disk while requests wait. So a busy shard sweeps one and a
/// half times what it writes, and some more; any other sweeps at once. Only the leader's pace counts, and it is not replicated.
/// </summary>
/// <remarks>Costs are estimates. If more history is given up before the sweep has ended, it is behind, and hurries until it has.</remarks>
internal sealed class SweepPace
{
    /// <summary>What a row costs beside its bytes.</summary>
    private const long RowBytes = 160;

    /// <summary>"Some more": 4 MB a second.</summary>
    private const long BytesPerMilli = 4_000;

    /// <summary>How the shard stood at the last step.</summary>
    private ShardMeta _then;

    /// <summary>What the steps had cost by then beyond what they may; below 0 if they came late.</summary>
    private long _debt;
    private bool _isBehind;

    /// <summary>The shard counts as busy if it has made more than a revision a millisecond since the step before.</summary>
    public void OnSwept(int rows, long valueBytes, in ShardMeta meta)
    {
        bool goesOn = _then.SweptRevision < _then.CompactRevision;
        ulong millis = meta.ShardTimeMillis - _then.ShardTimeMillis;
        _isBehind = goesOn && (_isBehind || meta.CompactRevision > _then.CompactRevision);
        bool isPaced = goesOn && !_isBehind && meta.Revision - _then.Revision > millis;
        _debt = isPaced ? DebtAt(meta) - ((long)millis * BytesPerMilli) + (rows * RowBytes) + valueBytes : 0;
        _then = meta;
    }

    public ulong DueMillis(in ShardMeta meta) => _debt <= 0
        ? meta.ShardTimeMillis
        : Math.Max(meta.ShardTimeMillis, _then.ShardTimeMillis + (ulong)(Math.Max(0, DebtAt(meta)) / BytesPerMilli));

    /// <summary>Less what the writes since the last step have earned.</summary>
    private long DebtAt(in ShardMeta meta) =>
        _debt - (((long)(meta.WrittenBytes - _then.WrittenBytes) + ((long)(meta.Revision - _then.Revision) * RowBytes)) * 3 / 2);
}
