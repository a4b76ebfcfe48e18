using RaftKv.Contracts.Etcd;

namespace RaftKv.Kv;

/// <summary>
/// Finds out, before a transaction is proposed, whether its key ranges hold more keys than one log entry may touch. The leader can then
/// refuse it without writing to the log. The check only reads, and runs between batches. Owned by APPLY.
/// </summary>
/// <remarks>
/// It uses the cached counts of <see cref="KeyBlocks"/>, so checking a retry costs little. In doubt it lets the write pass, because the
/// limit is enforced again when the entry is applied.
/// </remarks>
/// <param name="parts">The prepared parts. A part is this shard's share of a cross-shard transaction.</param>
internal sealed class RangeCheck(ShardBatch shard, VersionStore versions, ShardLeases leases, IdempotencyTable idempotency, Parts parts)
{
    private readonly KeyCounter _counter = new(shard, versions);

    /// <summary>Returns the limit of keys that the write would exceed if its entry were applied now, or null.</summary>
    public LimitExceeded? ExceededBy(RangeWrite write)
    {
        ParsedWrite parsed = new(write.Request);
        if (!CanJudge(write, parsed))
            return null;

        // Write the applied rows that are still held in memory to the store, where the count reads. Then reset the count of an entry's
        // work.
        shard.WriteHeld();
        shard.Work.Begin();

        // Only if the ranges of all branches together are too large is it worth finding out which of them the write would read.
        LimitExceeded? exceeded = null;
        if (ExceededBy(parsed.Footprint.Ranges()) is not null && !HasPreparedWriteIn(parsed.Footprint))
        {
            exceeded = parsed.Etcd is { } etcd
                ? ExceededOnPath(etcd)
                : ExceededByComparisons(new KvTxnPlanner(shard, versions, leases, parsed.Txn!), out _);
        }

        // Release the cursor and the buffers that the reads have used.
        versions.Rest();
        return exceeded;
    }

    /// <summary>Evaluates the transaction's comparisons. Returns the limit of keys if their ranges exceed it, and otherwise null.</summary>
    /// <param name="path">Whether the comparisons hold, for the transaction and for each nested one that is reached.</param>
    private static LimitExceeded? ExceededByComparisons(TxnPlanner planner, out List<bool> path)
    {
        path = planner.Judge();
        return planner.Refusal?.Exceeded is { Kind: LimitKind.RangeKeys } exceeded ? exceeded : null;
    }

    /// <summary>Tells whether this shard's present state is enough to predict what the write's entry would do.</summary>
    private bool CanJudge(RangeWrite write, ParsedWrite parsed)
    {
        // A sealed shard is being merged into its neighbour, and takes no writes.
        if (shard.Merge.IsSealed)
            return false;
        if (write.Part is { } part)
        {
            // In a cross-shard transaction with comparisons, other shards may decide which branch runs, unless this shard runs the whole
            // request. A part that was made for another version of the shard, or that is already prepared, is not judged either.
            bool isOnlyBranch = part.IsWhole || EtcdTxn.Compares(parsed.Etcd!).Count == 0;
            return isOnlyBranch && part.Version == shard.Meta.Epoch.Version && parts.Find(part.Id) is null;
        }

        // The entry would not read its ranges if the shard refused its keys, or if its idempotency key decided the answer.
        if (!shard.Meta.Range.IsFull && parsed.Footprint.RefusalBy(shard.Meta.Range) is not null)
            return false;
        return parsed.Txn is not { } txn || !idempotency.MayDecide(txn.SmallestKey, write.Request, item: 0);
    }

    /// <summary>
    /// Tells whether a prepared transaction writes in one of the ranges. It may already have committed the deletion of their keys. It may
    /// also be this very write, whose repeated Prepare must get the same answer as before. Under overload there are hundreds of parts to
    /// compare, so this is asked only if the ranges together are too large.
    /// </summary>
    private bool HasPreparedWriteIn(Footprint footprint) =>
        footprint.Ranges().Any(range => !range.IsOneKey && parts.All.Any(prepared => prepared.Locks.Writes(range)));

    /// <summary>Checks the comparisons of an etcd transaction, and then the ranges of the branches that they choose.</summary>
    private LimitExceeded? ExceededOnPath(TxnRequest txn)
    {
        EtcdPlanner planner = new(shard, versions, leases, txn, wantsResult: false);
        LimitExceeded? exceeded = ExceededByComparisons(planner, out List<bool> path);
        if (planner.Refusal is not null)
            return exceeded;
        IEnumerable<RequestOp> operations = EtcdTxn.OperationsOn(txn, path);

        // A read at a past revision is left out, because its range may have had fewer keys then.
        return ExceededBy(
            from operation in operations
            where operation.RequestDeleteRange is not null || operation.RequestRange is { Revision: <= 0 }
            select EtcdTxn.UseOf(operation).Keys
        );
    }

    /// <summary>Adds up the keys in the ranges, and returns the limit as soon as they exceed it. Returns null if they fit.</summary>
    private LimitExceeded? ExceededBy(IEnumerable<EtcdRange> ranges)
    {
        long keys = 0;
        long limit = shard.Work.MaxKeys;
        foreach (EtcdRange range in ranges.Where(static range => !range.IsOneKey))
        {
            // A prefix with a cached index by age, such as a lock's queue, already knows its count. Other ranges are counted up to the
            // limit.
            keys += versions.AgeIndexes.Find(range)?.Count ?? _counter.CountBeyond(range, shard.Now, limit - keys);
            if (keys > limit)
                return new LimitExceeded(LimitKind.RangeKeys, limit, keys);
        }

        return null;
    }
}
