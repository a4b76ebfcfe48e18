using Google.Protobuf;
using RaftKv.Contracts;
using RaftKv.Contracts.Etcd;
using RaftKv.MultiRaft.Ports;
#if MUTANTS
using RaftKv.Raft;
#endif

namespace RaftKv.Kv;

/// <content>Transactions of etcd's API: comparisons and operations on ranges of keys, also one within another.</content>
public sealed partial class KvStateMachine
{
    /// <summary>
    /// A transaction looks at no more keys of ranges than that, deleted ones included. They are all in memory until it ends, and everything
    /// else in the shard waits.
    /// </summary>
    internal const int MaxKeysOfRanges = 250_000;

    private static readonly Comparer<ReadOnlyMemory<byte>> s_byBytes = Comparer<ReadOnlyMemory<byte>>.Create(static (left, right) => left.Span.SequenceCompareTo(right.Span));

    /// <summary>A transaction without writes, over the applied state; on the APPLY thread, between batches.</summary>
    internal EtcdApplied ReadEtcd(TxnRequest txn)
    {
        bool readsStore = EtcdTxn.ReadsStore(txn);
#if MUTANTS
        if (Mutants.On(Mutant.RangeMissesHeldRows)) readsStore = false;
#endif
        if (readsStore) WriteHeld();
        EtcdApplied result = RunEtcd(txn, revisionFloor: 0, wantsResult: true);
        CloseCursor();
        return result;
    }

    /// <summary>Gives up the history below a revision, which then is the oldest that can be read.</summary>
    private EtcdApplied CompactTo(ulong revision)
    {
        if (revision > _meta.Revision) return RefusedEtcd(ErrorCode.BadRevision);
        if (revision <= _meta.CompactRevision) return RefusedEtcd(ErrorCode.RevisionCompacted);
        _meta = _meta with { CompactRevision = revision };
        _history.Forget(revision);
        PutHistory();
        return new EtcdApplied(null, _meta.Revision, _meta.Epoch);
    }

    private EtcdApplied RefusedEtcd(ErrorCode error, LimitExceeded? exceeded = null) => new(error, _meta.Revision, _meta.Epoch, Exceeded: exceeded);

    /// <summary>Plans all writes first. So whatever refuses it, nothing has been done.</summary>
    private EtcdApplied RunEtcd(TxnRequest txn, ulong revisionFloor, bool wantsResult, Fence? fence = null)
    {
        if ((ComplaintAboutPlaces(txn) ?? RefusalOf(fence)) is { } complaint) return RefusedEtcd(complaint);

        EtcdRun run = new(this, NextRevision(revisionFloor), wantsResult);
        TxnResponse? response = run.TryRun(txn);
        if (response is null) return RefusedEtcd(run.Error!, run.Exceeded);
        if (run.Writes.Count > 0) TakeRevision(revisionFloor);
        int written = run.Writes.Count;
#if MUTANTS
        if (Mutants.On(Mutant.HalfATransaction)) written = Math.Min(1, written);
        while (Mutants.On(Mutant.RevisionForEachWrite) && written > 1)
        {
            TxnWrite last = run.Writes[--written];
            WriteVersion(last.Key.Span, last.Replaced, last.Version with { Revision = TakeRevision(revisionFloor) }, last.Value.Span);
        }
#endif
        WriteVersions(run.Writes, written);
        return new EtcdApplied(null, _meta.Revision, _meta.Epoch, wantsResult ? response : null);
    }

    /// <summary>Null if all keys of its ranges are this shard's, whichever exist.</summary>
    private ErrorCode? ComplaintAboutPlaces(TxnRequest txn)
    {
        if (_meta.Range == HashRange.Full) return null;
        foreach (EtcdRange range in EtcdTxn.Ranges(txn))
        {
            if (range.Hash is not { } hash) return ErrorCode.SpansShards;
            if (!_meta.Range.Contains(hash)) return ErrorCode.WrongShard;
        }

        return null;
    }

    /// <summary>The keys of a range that had a value at a revision, in order. The store holds everything written until now.</summary>
    /// <param name="wanted">How many of them are returned at most; 0: all. All are counted.</param>
    /// <param name="room">How many keys may be looked at; afterwards, how many more. Below 0: there were too many.</param>
    private (List<EtcdRow> Rows, long Count) RowsIn(in EtcdRange range, ulong revision, long wanted, ref int room)
    {
        ReadOnlySpan<byte> end = range.End!.Value.Span;
        List<EtcdRow> rows = [];
        long count = 0;
        if (range.IsEmpty) return (rows, count);
        using IOrderedCursor cursor = _store.OpenCursor(EndOfRows(end));
        for (SeekToKey(cursor, range.Start.Span); cursor.IsValid && --room >= 0; SkipKey(cursor))
        {
            _listKey.Clear();
            RowLayout.WriteKeyOf(_listKey, cursor.Key);
            if (VersionAt(cursor, revision) is not { HasValue: true } version) continue;
            if (wanted == 0 || count < wanted) rows.Add(new EtcdRow(_listKey.ToArray(), version));
            count++;
        }

        return (rows, count);
    }

    /// <summary>A key that has a value, and the version of it that was found.</summary>
    private readonly record struct EtcdRow(ReadOnlyMemory<byte> Key, KeyVersion Version);

    /// <summary>One transaction, from its comparisons to the list of its writes. It changes nothing itself.</summary>
    private sealed class EtcdRun(KvStateMachine shard, ulong revision, bool wantsResult)
    {
        /// <summary>What the comparisons of each transaction came to, in the order in which they are run.</summary>
        private readonly Queue<bool> _outcomes = [];
        private ErrorCode? _rangeError;
        private int _room = MaxKeysOfRanges;
        private long _bytes;

        public TxnWrites Writes { get; } = new();

        public ErrorCode? Error { get; private set; }

        public LimitExceeded? Exceeded { get; private set; }

        /// <summary>The state before the transaction, and once it has written something the one that it makes.</summary>
        private long Now => (long)(Writes.Count > 0 ? revision : shard._meta.Revision);

        /// <summary>Null: it was refused, for <see cref="Error"/>.</summary>
        public TxnResponse? TryRun(TxnRequest txn)
        {
            // All comparisons see the state before the transaction, also those of transactions within it.
            Judge(txn);
            Error ??= _rangeError;
            TxnResponse response = Run(txn);
            return Error is null ? response : null;
        }

        private void Judge(TxnRequest txn)
        {
            bool holds = txn.Compare.All(Holds);
            _outcomes.Enqueue(holds);
            foreach (RequestOp operation in holds ? txn.Success : txn.Failure)
            {
                if (operation.RequestTxn is { } nested) Judge(nested);
                else if (operation.RequestPut is { } put) CheckPut(put);
                else if (operation.RequestRange is { } range) CheckRevision(range);
            }
        }

        private void CheckPut(PutRequest put)
        {
            if ((put.IgnoreValue || put.IgnoreLease) && !shard.CurrentVersion(put.Key.Span).HasValue) Error ??= ErrorCode.KeyNotFound;
            if (Error is null && shard.RefusalOfLease(put.Key.Span, put.Lease) is { } refusal) (Error, Exceeded) = refusal;
        }

        private void CheckRevision(RangeRequest range)
        {
            if (range.Revision <= 0) return;
#if MUTANTS
            if (Mutants.On(Mutant.CompactedRangeAnswered) && (ulong)range.Revision < shard._meta.CompactRevision) return;
#endif
            if ((ulong)range.Revision > shard._meta.Revision) _rangeError ??= ErrorCode.BadRevision;
            else if ((ulong)range.Revision < shard._meta.CompactRevision) _rangeError ??= ErrorCode.RevisionCompacted;
        }

        private bool Holds(Compare compare)
        {
            var (rows, _) = RowsOf(EtcdRange.Of(compare.Key, compare.RangeEnd));
            // An absent key has no value that could be compared, and 0 in everything else.
            if (rows.Count == 0) return compare.Target != Compare.Types.CompareTarget.Value && IsMet(compare, Difference(compare, default));
            return rows.All(row => IsMet(compare, Difference(compare, row)));
        }

        private int Difference(Compare compare, in EtcdRow row) => compare.Target switch
        {
            Compare.Types.CompareTarget.Version => ((long)row.Version.Version).CompareTo(compare.Version),
            Compare.Types.CompareTarget.Create => ((long)row.Version.Created).CompareTo(compare.CreateRevision),
            Compare.Types.CompareTarget.Mod => ((long)row.Version.Revision).CompareTo(compare.ModRevision),
            Compare.Types.CompareTarget.Value => shard.CurrentValue(row.Key.Span, row.Version).SequenceCompareTo(compare.Value.Span),
            Compare.Types.CompareTarget.Lease => row.Version.Lease.CompareTo(compare.Lease),
            _ => throw shard.Unknown(compare.Target),
        };

        private bool IsMet(Compare compare, int difference) => compare.Result switch
        {
            Compare.Types.CompareResult.Equal => difference == 0,
            Compare.Types.CompareResult.NotEqual => difference != 0,
            Compare.Types.CompareResult.Less => difference < 0,
            Compare.Types.CompareResult.Greater => difference > 0,
            _ => throw shard.Unknown(compare.Result),
        };

        private TxnResponse Run(TxnRequest txn)
        {
            TxnResponse response = new() { Succeeded = _outcomes.Dequeue() };
            foreach (RequestOp operation in response.Succeeded ? txn.Success : txn.Failure)
            {
                if (Error is not null) return response;
                response.Responses.Add(operation.RequestCase switch
                {
                    RequestOp.RequestOneofCase.RequestRange => new ResponseOp { ResponseRange = Range(operation.RequestRange) },
                    RequestOp.RequestOneofCase.RequestPut => new ResponseOp { ResponsePut = Put(operation.RequestPut) },
                    RequestOp.RequestOneofCase.RequestDeleteRange => new ResponseOp { ResponseDeleteRange = Delete(operation.RequestDeleteRange) },
                    RequestOp.RequestOneofCase.RequestTxn => new ResponseOp { ResponseTxn = Run(operation.RequestTxn) },
                    _ => throw shard.Unknown(operation.RequestCase),
                });
            }

            response.Header = new ResponseHeader();
            return response;
        }

        private RangeResponse Range(RangeRequest asked)
        {
            var (rows, count) = RowsOf(EtcdRange.Of(asked.Key, asked.RangeEnd), (ulong)Math.Max(0, asked.Revision), EtcdRows.WantedOf(asked));
            List<KeyValue> found = [];
            bool needsValues = EtcdRows.NeedsValues(asked);
            foreach (EtcdRow row in rows)
            {
                if (asked.CountOnly || !EtcdRows.Passes(asked, row.Version.Created, row.Version.Revision)) continue;
                if (Show(row, needsValues) is { } shown) found.Add(shown);
                if (Error is not null) break;
            }

            RangeResponse answer = EtcdRows.Answer(asked, found, count);
            answer.Header = new ResponseHeader { Revision = Now };
            return answer;
        }

        private PutResponse Put(PutRequest put)
        {
            PutResponse response = new() { Header = new ResponseHeader { Revision = (long)revision } };
            KeyVersion current = VersionOf(put.Key.Span);
            if ((put.IgnoreValue || put.IgnoreLease) && !current.HasValue)
            {
                Error ??= ErrorCode.KeyNotFound; // The transaction itself has deleted it.
                return response;
            }

            if (put.PrevKv && current.HasValue) response.PrevKv = Show(new EtcdRow(put.Key.Memory, current), hasValue: true);
            ReadOnlyMemory<byte> value = put.IgnoreValue ? ValueOf(new EtcdRow(put.Key.Memory, current)).ToArray() : put.Value.Memory;
            KeyVersion next = shard.Following(current, revision, ttlMillis: 0, put.Lease);
            // What a key lives by stays: its lease, or its ttl.
            if (put.IgnoreLease) next = next with { DeadlineMillis = current.DeadlineMillis, Lease = current.Lease };
            Writes.Add(new TxnWrite(put.Key.Memory, current, next, value));
            return response;
        }

        private DeleteRangeResponse Delete(DeleteRangeRequest delete)
        {
            var (rows, _) = RowsOf(EtcdRange.Of(delete.Key, delete.RangeEnd));
            DeleteRangeResponse response = new() { Deleted = rows.Count };
            foreach (EtcdRow row in rows)
            {
                if (Error is not null) break;
                if (delete.PrevKv && Show(row, hasValue: true) is { } previous) response.PrevKvs.Add(previous);
                Writes.Add(new TxnWrite(row.Key, row.Version, new KeyVersion(revision, true, 0, 0, 0), default));
            }

            response.Header = new ResponseHeader { Revision = Now };
            return response;
        }

        /// <summary>Counts what a key takes in the answer. Null if nobody waits for that.</summary>
        private KeyValue? Show(in EtcdRow row, bool hasValue)
        {
            ReadOnlySpan<byte> value = hasValue ? ValueOf(row) : default;
            _bytes += row.Key.Length + value.Length;
            if (_bytes > shard._limits.MaxBatchBytes) Refuse(ErrorCode.BatchTooLarge, shard._limits.MaxBatchBytes, _bytes);
            if (!wantsResult || Error is not null) return null;
            var (modified, _, created, version, _, lease) = row.Version;
            return EtcdRows.Row(ByteString.CopyFrom(row.Key.Span), ByteString.CopyFrom(value), created, modified, version, lease);
        }

        /// <summary>The newest version of a key, the transaction's own included.</summary>
        private KeyVersion VersionOf(ReadOnlySpan<byte> key) => Writes.Find(key)?.Version ?? shard.CurrentVersion(key);

        private ReadOnlySpan<byte> ValueOf(in EtcdRow row)
        {
            if (Writes.Find(row.Key.Span) is { } own && own.Version.Revision == row.Version.Revision) return own.Value.Span;
            return shard.CurrentValue(row.Key.Span, row.Version);
        }

        private void Refuse(ErrorCode error, long limit, long actual)
        {
            if (Error is not null) return;
            Error = error;
            Exceeded = new LimitExceeded(limit, actual);
        }

        /// <summary>The keys of the range that have a value, in order, and how many there are.</summary>
        /// <param name="at">The revision to read at. 0: now, with what the transaction has written.</param>
        /// <param name="wanted">How many are wanted at least; 0: all.</param>
        private (List<EtcdRow> Rows, long Count) RowsOf(in EtcdRange range, ulong at = 0, long wanted = 0)
        {
            if (range.IsOneKey)
            {
                KeyVersion found = at == 0 ? VersionOf(range.Start.Span) : shard.PastVersion(range.Start.Span, at);
                return found.HasValue ? ([new EtcdRow(range.Start, found)], 1) : ([], 0);
            }

            bool hasOwn = at == 0 && Writes.Count > 0;
            var (rows, count) = shard.RowsIn(range, at == 0 ? shard._meta.Revision : at, hasOwn ? 0 : wanted, ref _room);
            if (_room < 0) Refuse(ErrorCode.BatchTooLarge, MaxKeysOfRanges, MaxKeysOfRanges + 1);
            if (!hasOwn) return (rows, count);
            rows = WithOwn(range, rows);
            return (rows, rows.Count);
        }

        /// <summary>The rows as the transaction's own writes leave them.</summary>
        private List<EtcdRow> WithOwn(in EtcdRange range, List<EtcdRow> rows)
        {
            SortedDictionary<ReadOnlyMemory<byte>, KeyVersion> merged = new(s_byBytes);
            foreach (EtcdRow row in rows) merged[row.Key] = row.Version;
            for (int i = 0; i < Writes.Count; i++)
                if (range.Contains(Writes[i].Key.Span)) merged[Writes[i].Key] = Writes[i].Version;
            return [.. merged.Where(row => row.Value.HasValue).Select(row => new EtcdRow(row.Key, row.Value))];
        }
    }
}
