using RaftKv.MultiRaft;

namespace RaftKv.Kv;

/// <summary>
/// Sizes the Expire entries that a shard's leader proposes. One entry handles twice the rows that were written since the last one, so
/// that expiry, sweep and purge keep up with a bulk load. Only STEP may use this class.
/// </summary>
/// <remarks>The shard's own level decides, because the level that its members allow may fall before the entry is appended.</remarks>
internal sealed class ExpiryCommands(ShardBatch shard, TtlIndex ttls, LeaseTable leases)
{
    /// <summary>The value of <see cref="WriteBursts.Rows"/> at the last command.</summary>
    private long _writtenRows;

    /// <summary>Returns how many revisions to reserve for an Expire of this time.</summary>
    public uint RevisionsAt(ulong timeMillis, byte level)
    {
        bool mayCount = level >= Feature.CountedExpiry.Level;
#if MUTANTS
        mayCount |= Mutants.On(Mutant.ExpiryCountedBeforeUpgrade);
#endif
        return mayCount ? (uint)(leases.CountDue(timeMillis) + Math.Min(ttls.ExpectedDue, RowsAt(level))) : KvRequest.ExpiryRevisions;
    }

    /// <param name="revisions">The revisions that are reserved for the command, or 0 if it needs none.</param>
    public byte[] Encode(ulong unixMillis, uint revisions, byte level)
    {
        // The burst may have faded since the revisions were reserved, and an entry may have no more revisions than it can use.
        long rowsOfRevisions = (long)revisions - KvRequest.ExpiryRevisions + KvRequest.BaseExpiryRows;
        int rows = (int)Math.Max(RowsAt(level), rowsOfRevisions);
        _writtenRows = shard.Bursts.Rows;
        if (rows > KvRequest.BaseExpiryRows)
            return KvRequest.ExpireCommandAt(unixMillis, revisions == 0 ? KvRequest.ExpiryRevisions : revisions, rows);
        return revisions is 0 or KvRequest.ExpiryRevisions
            ? KvRequest.ExpireCommandAt(unixMillis)
            : KvRequest.ExpireCommandAt(unixMillis, revisions);
    }

    /// <summary>The rows of a cold store may come from the disk while requests wait, so its entries stay small.</summary>
    private int RowsAt(byte level)
    {
        bool mayGrow = level >= Feature.SizedExpiry.Level;
#if MUTANTS
        mayGrow |= Mutants.On(Mutant.ExpirySizedBeforeUpgrade);
#endif
        if (!mayGrow || shard.Store.IsCold) return KvRequest.BaseExpiryRows;
        long rows = Math.Min(2 * (shard.Bursts.Rows - _writtenRows), shard.Bursts.StepRows);
        return (int)Math.Clamp(rows, KvRequest.BaseExpiryRows, KvRequest.MaxExpiryRows);
    }
}
