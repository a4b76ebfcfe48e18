using System.Buffers.Binary;
using RaftKv.Contracts;
using RaftKv.Raft;

namespace RaftKv.Kv;

/// <content>Requests on several keys of the shard.</content>
public sealed partial class KvStateMachine
{
    /// <summary>Each item as if it had come alone, one after the other, in one entry.</summary>
    private KvApplied[] ApplyBatch(in Entry entry, in KvRequest request)
    {
        KvBatch batch = KvBatch.Decode(request.Value);
        KvApplied[] results = new KvApplied[batch.Items.Length];
        for (int i = 0; i < results.Length; i++)
        {
            KvBatchItem item = batch.Items[i];
            uint position = item.Position;
#if MUTANTS
            if (Mutants.On(Mutant.DedupIgnoresItem)) position = 0;
#endif
            results[i] = ApplyOnce(entry, item.Request, NameOf(entry.FeatureLevel, request, position, batch.Fingerprint), request.Fence);
        }

        return results;
    }

    private KvTxnApplied ApplyTxn(in Entry entry, in KvRequest request, bool wantsResult)
    {
        KvTxn txn = KvTxn.Decode(request.Value);
        if (!OwnsAll(txn)) return RefusedTxn(ErrorCode.WrongShard);
        if (request.IdempotencyKey.IsEmpty) return Run(txn, entry.RevisionFloor, request.Fence);

        WriteName name = NameOf(entry, request);
        ReadOnlyMemory<byte> smallest = txn.SmallestKey;
        Recollection recalled = Recall(smallest.Span, name);
        if (recalled.First is { } first) return wantsResult ? WithValues(first.ReplayTxn(_meta.Epoch), txn) : first.ReplayTxn(_meta.Epoch);
        if (recalled.OldFirst is { } oldFirst) return KvTxnApplied.Replay(oldFirst, _meta.Epoch);
        if (recalled.Refusal is { } refusal) return RefusedTxn(refusal, recalled.Exceeded);
        if (FullBound(name) is { } full) return RefusedTxn(ErrorCode.IdempotencyRecordsFull, full);

        KvTxnApplied result = Run(txn, entry.RevisionFloor, request.Fence);
        if (result.Error is not null) return result;
        if (_meta.FeatureLevel == 0)
        {
            WriteOldRecord(smallest.Span, name, entry, result);
            return result;
        }

        _row.Clear();
        WriteRecord.Write(_row, name.Fingerprint, entry, result);
        Record(recalled.Id, name);
        return result;
    }

    /// <summary>A replay with the values that its gets had found, as far as history still has them.</summary>
    private KvTxnApplied WithValues(KvTxnApplied replay, KvTxn txn)
    {
        KvTxnItem[] items = [.. replay.Items];
        for (int i = 0; i < items.Length; i++)
            if (items[i].IsFound && PastValue((replay.Succeeded ? txn.Then : txn.Else)[i].Key.Span, items[i].Revision) is { } value) items[i] = items[i] with { Value = value, IsValueGone = false };
        return replay with { Items = [.. items] };
    }

    /// <summary>A transaction without writes, over the applied state; on the APPLY thread, between batches.</summary>
    internal KvTxnApplied ReadTxn(KvTxn txn)
    {
        if (!OwnsAll(txn)) return RefusedTxn(ErrorCode.WrongShard);
        _work.Begin();
        KvTxnApplied result = Run(txn, revisionFloor: 0);
        CloseCursor();
        return result;
    }

    /// <summary>
    /// The first result of a transaction that was applied before, under a record of its smallest key, or why it must not be applied any
    /// more; null if there is no trace of it. On the APPLY thread, between batches.
    /// </summary>
    internal KvTxnApplied? RecallTxn(in KvRequest request)
    {
        ulong hash = KeyHash.Of(request.Key.Span);
        if (!_meta.Range.Contains(hash)) return RefusedTxn(ErrorCode.WrongShard);
        Recollection recalled = Recall(request.Key.Span, NameOf(_meta.FeatureLevel, request, 0, BinaryPrimitives.ReadUInt64LittleEndian(request.Value.Span)));
        if (recalled.First is { } first) return first.ReplayTxn(_meta.Epoch);
        if (recalled.OldFirst is { } oldFirst) return KvTxnApplied.Replay(oldFirst, _meta.Epoch);
        return recalled.Refusal is { } refusal ? RefusedTxn(refusal) : null;
    }

    private bool OwnsAll(KvTxn txn)
    {
        foreach (ReadOnlyMemory<byte> key in txn.Keys)
            if (!_meta.Range.Contains(KeyHash.Of(key.Span))) return false;
        return true;
    }

    private KvTxnApplied RefusedTxn(ErrorCode error, LimitExceeded? exceeded = null) => new(error, false, 0, [], _meta.Epoch, Exceeded: exceeded);

    /// <summary>Looks everything up first and writes nothing meanwhile: so a result that is too large refuses the whole.</summary>
    private KvTxnApplied Run(KvTxn txn, ulong revisionFloor, Fence? fence = null)
    {
        if (RefusalOf(fence) is { } fenced) return RefusedTxn(fenced);
        bool succeeded = txn.Compare.All(compare => ExceededBy(0) is null && Holds(compare));
        ulong revision = NextRevision(revisionFloor);
        TxnWrites writes = new();
        KvTxnItem[] items = new KvTxnItem[(succeeded ? txn.Then : txn.Else).Length];
        long valueBytes = 0;
        for (int i = 0; i < items.Length; i++)
        {
            KvRequest operation = (succeeded ? txn.Then : txn.Else)[i];
            if (RefusalOfLease(operation.Key.Span, operation.Lease) is var (refusal, exceeded)) return RefusedTxn(refusal, exceeded);
            items[i] = operation.Operation switch
            {
                KvOperation.Get => Find(operation.Key, writes),
                KvOperation.Put => PlanPut(operation, revision, writes),
                KvOperation.Delete => PlanDelete(operation, revision, writes),
                _ => throw Unknown(operation.Operation),
            };
            valueBytes += items[i].Value.Length;
            if (valueBytes > _limits.MaxBatchBytes) return RefusedTxn(ErrorCode.BatchTooLarge, new LimitExceeded(LimitKind.AnswerBytes, _limits.MaxBatchBytes, valueBytes));
        }

        if (ExceededBy(writes.Bytes) is { } tooMuch) return RefusedTxn(ErrorCode.BatchTooLarge, tooMuch);
        if (RefusalOfLeases(writes) is { } full) return RefusedTxn(ErrorCode.LeaseFull, full);
        if (writes.Count > 0) TakeRevision(revisionFloor);
        int written = writes.Count;
#if MUTANTS
        if (Mutants.On(Mutant.HalfATransaction)) written = Math.Min(1, written);
#endif
        WriteVersions(writes, written);
        return new KvTxnApplied(null, succeeded, _meta.Revision, [.. items], _meta.Epoch);
    }

    /// <summary>
    /// Null if the transaction that is being planned may write so many bytes more. The budget holds for every one that only reads,
    /// because no other replica must come to the same result.
    /// </summary>
    private LimitExceeded? ExceededBy(long plannedBytes) => IsBudgeted ? _work.ExceededBy(plannedBytes) : null;

    /// <summary>A value that a transaction reads.</summary>
    private ReadOnlySpan<byte> CountedValue(ReadOnlySpan<byte> key, scoped in KeyVersion version)
    {
        ReadOnlySpan<byte> value = CurrentValue(key, version);
        _work.OnRead(value.Length);
        return value;
    }

    private bool Holds(KvCompare compare)
    {
        KeyVersion current = CurrentVersion(compare.Key.Span);
        if (compare.Target == KvTarget.Value)
            return current.HasValue
                && IsMet(compare.Relation, CountedValue(compare.Key.Span, current).SequenceCompareTo(compare.Value.Span));
        ulong actual = !current.HasValue ? 0 : compare.Target switch
        {
            KvTarget.Revision => current.Revision,
            KvTarget.Version => current.Version,
            KvTarget.Created => current.Created,
            KvTarget.Exists => 1,
            _ => throw Unknown(compare.Target),
        };
        return IsMet(compare.Relation, actual.CompareTo(compare.Number));
    }

    /// <param name="comparison">Of what the key has with the operand; its sign counts.</param>
    private bool IsMet(KvRelation relation, int comparison) => relation switch
    {
        KvRelation.Equal => comparison == 0,
        KvRelation.NotEqual => comparison != 0,
        KvRelation.Less => comparison < 0,
        KvRelation.Greater => comparison > 0,
        _ => throw Unknown(relation),
    };

    /// <summary>What a get finds, the transaction's own writes before it included.</summary>
    private KvTxnItem Find(ReadOnlyMemory<byte> key, TxnWrites writes)
    {
        TxnWrite? own = writes.Find(key.Span);
        KeyVersion found = own?.Version ?? CurrentVersion(key.Span);
        if (!found.HasValue) return default;
        ReadOnlyMemory<byte> value = own?.Value ?? CountedValue(key.Span, found).ToArray();
        return new KvTxnItem(found.Revision, 0, found.Created, found.Version, true, TtlLeft(found), value);
    }

    private KvTxnItem PlanDelete(in KvRequest delete, ulong revision, TxnWrites writes)
    {
        KeyVersion current = CurrentVersion(delete.Key.Span);
        if (!current.HasValue) return default;
        writes.Add(new TxnWrite(delete.Key, current, new KeyVersion(revision, true, 0, 0, 0), default));
        return new KvTxnItem(revision, current.Revision, 0, 0, true);
    }

    private KvTxnItem PlanPut(in KvRequest put, ulong revision, TxnWrites writes)
    {
        KeyVersion current = CurrentVersion(put.Key.Span);
        KeyVersion next = Following(current, revision, put.TtlMillis, put.Lease);
        writes.Add(new TxnWrite(put.Key, current, next, put.Value));
        return new KvTxnItem(revision, current.HasValue ? current.Revision : 0, next.Created, next.Version, current.HasValue);
    }

    /// <summary>A version that a transaction will write.</summary>
    private sealed record TxnWrite(ReadOnlyMemory<byte> Key, KeyVersion Replaced, KeyVersion Version, ReadOnlyMemory<byte> Value)
    {
        public long Bytes => EntryWork.OfWrite(Key.Span, Value.Length, Replaced, Version);
    }

    /// <summary>What a transaction will write, one version a key.</summary>
    private sealed class TxnWrites
    {
        private readonly List<TxnWrite> _inOrder = [];
        private readonly Dictionary<byte[], int>.AlternateLookup<ReadOnlySpan<byte>> _positions =
            new Dictionary<byte[], int>(ByteArrayComparer.Instance).GetAlternateLookup<ReadOnlySpan<byte>>();

        public int Count => _inOrder.Count;

        /// <summary>Of the rows that they make.</summary>
        public long Bytes { get; private set; }

        public TxnWrite this[int i] => _inOrder[i];

        /// <summary>Of two writes of one key the later one counts. It replaces what stood there before both.</summary>
        public void Add(TxnWrite write)
        {
            if (_positions.TryGetValue(write.Key.Span, out int position))
            {
                Bytes -= _inOrder[position].Bytes;
                _inOrder[position] = write with { Replaced = _inOrder[position].Replaced };
                Bytes += _inOrder[position].Bytes;
                return;
            }

            _positions[write.Key.Span] = _inOrder.Count;
            _inOrder.Add(write);
            Bytes += write.Bytes;
        }

        public TxnWrite? Find(ReadOnlySpan<byte> key) => _positions.TryGetValue(key, out int position) ? _inOrder[position] : null;
    }
}
