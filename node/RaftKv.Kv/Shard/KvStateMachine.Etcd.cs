using Google.Protobuf;
using RaftKv.Contracts;
using RaftKv.Contracts.Etcd;
#if MUTANTS
using RaftKv.Raft;
#endif

namespace RaftKv.Kv;

/// <content>Transactions of etcd's API: comparisons and operations on ranges of keys, also one within another.</content>
public sealed partial class KvStateMachine
{
    /// <summary>
    /// A transaction looks at no more keys of ranges than that. They are all in memory until it ends, and everything else in the shard
    /// waits. Before feature level 2 deleted keys count too.
    /// </summary>
    internal const int MaxKeysOfRanges = 250_000;

    /// <summary>A transaction that has more writes does not ask an <see cref="AgeIndex"/>.</summary>
    private const int MaxWritesByAge = 100;

    private static readonly Comparer<ReadOnlyMemory<byte>> s_byBytes = Comparer<ReadOnlyMemory<byte>>.Create(static (left, right) => left.Span.SequenceCompareTo(right.Span));

    /// <summary>What the rows of an entry before feature level 2 can have at most: they are one array.</summary>
    internal long MaxRowsBytes { get; init; } = Array.MaxLength;

    /// <summary>A transaction without writes, over the applied state; on the APPLY thread, between batches.</summary>
    internal EtcdApplied ReadEtcd(TxnRequest txn)
    {
        bool readsStore = EtcdTxn.ReadsStore(txn);
#if MUTANTS
        if (Mutants.On(Mutant.RangeMissesHeldRows)) readsStore = false;
#endif
        if (readsStore) WriteHeld();
        _work.Begin();
        EtcdApplied result = RunEtcd(txn, revisionFloor: 0, wantsResult: true);
        CloseCursor();
        return result;
    }

    /// <summary>Gives up the history below a revision, which then is the oldest that can be read.</summary>
    private EtcdApplied CompactTo(ulong revision)
    {
        if (revision > _meta.Revision) return RefusedEtcd(ErrorCode.BadRevision);
        if (revision <= _meta.CompactRevision) return RefusedEtcd(ErrorCode.RevisionCompacted);
        GiveUpHistory(revision);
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

        // Release 1.1 ends at such an entry, each time it starts. So no replica has applied it, and refusing it lets none differ.
        if (run.Writes.Bytes > MaxRowsBytes) return RefusedEtcd(ErrorCode.BatchTooLarge, new LimitExceeded(LimitKind.StoreBytes, MaxRowsBytes, run.Writes.Bytes));
        if (RefusalOfLeases(run.Writes) is { } full) return RefusedEtcd(ErrorCode.LeaseFull, full);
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

    /// <summary>One transaction, from its comparisons to the list of its writes. It changes nothing itself.</summary>
    private sealed class EtcdRun(KvStateMachine shard, ulong revision, bool wantsResult)
    {
        /// <summary>What the comparisons of each transaction came to, in the order in which they are run.</summary>
        private readonly Queue<bool> _outcomes = [];
        private ErrorCode? _rangeError;
        private long _keys;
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
            // What the oldest and the youngest key are above, below or equal to, all are.
            bool isByAge = compare is { Target: Compare.Types.CompareTarget.Create, Result: not Compare.Types.CompareResult.NotEqual };
            var (rows, _) = RowsOf(EtcdRange.Of(compare.Key, compare.RangeEnd), pick: isByAge ? static index => index.Ends() : null);
            // An absent key has no value that could be compared, and 0 in everything else.
            if (rows.Count == 0) return compare.Target != Compare.Types.CompareTarget.Value && IsMet(compare, Difference(compare, default));
            return rows.All(row => Error is null && IsMet(compare, Difference(compare, row)));
        }

        private int Difference(Compare compare, in FoundKey row) => compare.Target switch
        {
            Compare.Types.CompareTarget.Version => ((long)row.Version.Version).CompareTo(compare.Version),
            Compare.Types.CompareTarget.Create => ((long)row.Version.Created).CompareTo(compare.CreateRevision),
            Compare.Types.CompareTarget.Mod => ((long)row.Version.Revision).CompareTo(compare.ModRevision),
            Compare.Types.CompareTarget.Value => ValueOf(row).SequenceCompareTo(compare.Value.Span),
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
            EtcdRange range = EtcdRange.Of(asked.Key, asked.RangeEnd);
            var (rows, count) = RowsOf(range, (ulong)Math.Max(0, asked.Revision), EtcdRows.WantedOf(asked), PickOf(asked));
            rows.RemoveAll(row => asked.CountOnly || !EtcdRows.Passes(asked, row.Version.Created, row.Version.Revision));
            List<KeyValue> found = [];
            bool needsValues = EtcdRows.NeedsValues(asked);
            foreach (FoundKey row in shard.IsBudgeted ? Leading(asked, rows) : rows)
            {
                if (Show(row, needsValues) is { } shown) found.Add(shown);
                if (Error is not null) break;
            }

            RangeResponse answer = EtcdRows.Answer(asked, found, count);
            answer.Header = new ResponseHeader { Revision = Now };
            return answer;
        }

        /// <summary>How an index finds the keys that decide the answer; null if it cannot. Each own write may displace one of them.</summary>
        private Func<AgeIndex, List<FoundKey>>? PickOf(RangeRequest asked)
        {
            if (!EtcdRows.IsByAge(asked) || Writes.Count > MaxWritesByAge) return null;
            long last = asked.MaxCreateRevision == 0 ? long.MaxValue : asked.MaxCreateRevision;
            bool isYoungest = asked.SortOrder == RangeRequest.Types.SortOrder.Descend;
            return index => index.Take(asked.Limit + 1 + Writes.Count, asked.MinCreateRevision, last, isYoungest);
        }

        /// <summary>Those that the sort puts within the limit, and one more, in the order of their keys. Only their values are read.</summary>
        private static IEnumerable<FoundKey> Leading(RangeRequest asked, List<FoundKey> rows)
        {
            if (asked.Limit <= 0 || asked.Limit >= rows.Count || asked.SortTarget == RangeRequest.Types.SortTarget.Value) return rows;
            Func<int, ulong> by = asked.SortTarget switch
            {
                RangeRequest.Types.SortTarget.Version => i => rows[i].Version.Version,
                RangeRequest.Types.SortTarget.Create => i => rows[i].Version.Created,
                RangeRequest.Types.SortTarget.Mod => i => rows[i].Version.Revision,
                _ => static i => (ulong)i,
            };
            IEnumerable<int> all = Enumerable.Range(0, rows.Count);
            IEnumerable<int> sorted = asked.SortOrder == RangeRequest.Types.SortOrder.Descend ? all.OrderByDescending(by) : all.OrderBy(by);
            return sorted.Take((int)asked.Limit + 1).Order().Select(i => rows[i]);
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

            if (put.PrevKv && current.HasValue) response.PrevKv = Show(new FoundKey(put.Key.Memory, current), hasValue: true);
            ReadOnlyMemory<byte> value = put.IgnoreValue ? ValueOf(new FoundKey(put.Key.Memory, current)).ToArray() : put.Value.Memory;
            KeyVersion next = shard.Following(current, revision, ttlMillis: 0, put.Lease);
            // What a key lives by stays: its lease, or its ttl.
            if (put.IgnoreLease) next = next with { DeadlineMillis = current.DeadlineMillis, Lease = current.Lease };
            Plan(new TxnWrite(put.Key.Memory, current, next, value));
            return response;
        }

        private DeleteRangeResponse Delete(DeleteRangeRequest delete)
        {
            var (rows, _) = RowsOf(EtcdRange.Of(delete.Key, delete.RangeEnd));
            DeleteRangeResponse response = new() { Deleted = rows.Count };
            foreach (FoundKey row in rows)
            {
                if (Error is not null) break;
                if (delete.PrevKv && Show(row, hasValue: true) is { } previous) response.PrevKvs.Add(previous);
                Plan(new TxnWrite(row.Key, row.Version, new KeyVersion(revision, true, 0, 0, 0), default));
            }

            response.Header = new ResponseHeader { Revision = Now };
            return response;
        }

        /// <summary>Counts what a key takes in the answer. Null if nobody waits for that.</summary>
        private KeyValue? Show(in FoundKey row, bool hasValue)
        {
            ReadOnlySpan<byte> value = hasValue ? ValueOf(row) : default;
            _bytes += row.Key.Length + value.Length;
            if (_bytes > shard._limits.MaxBatchBytes) Refuse(new LimitExceeded(LimitKind.AnswerBytes, shard._limits.MaxBatchBytes, _bytes));
            if (!wantsResult || Error is not null) return null;
            var (modified, _, created, version, _, lease) = row.Version;
            return EtcdRows.Row(ByteString.CopyFrom(row.Key.Span), ByteString.CopyFrom(value), created, modified, version, lease);
        }

        /// <summary>The newest version of a key, the transaction's own included.</summary>
        private KeyVersion VersionOf(ReadOnlySpan<byte> key) => Writes.Find(key)?.Version ?? shard.CurrentVersion(key);

        private ReadOnlySpan<byte> ValueOf(in FoundKey row)
        {
            if (Writes.Find(row.Key.Span) is { } own && own.Version.Revision == row.Version.Revision) return own.Value.Span;
            ReadOnlySpan<byte> value = shard.CountedValue(row.Key.Span, row.Version);
            CheckBudget();
            return value;
        }

        private void Plan(TxnWrite write)
        {
            Writes.Add(write);
#if MUTANTS
            if (Mutants.On(Mutant.WritesOutsideBudget)) return;
#endif
            CheckBudget();
        }

        private void CheckBudget()
        {
            if (shard.ExceededBy(Writes.Bytes) is { } exceeded) Refuse(exceeded);
        }

        /// <summary>Counts keys of a range, and what their rows have.</summary>
        private void Count(int keys, long bytes)
        {
            shard._work.OnRead(bytes);
            if ((_keys += keys) > MaxKeysOfRanges) Refuse(new LimitExceeded(LimitKind.RangeKeys, MaxKeysOfRanges, _keys));
            CheckBudget();
        }

        private void Refuse(LimitExceeded exceeded)
        {
            if (Error is not null) return;
            Error = ErrorCode.BatchTooLarge;
            Exceeded = exceeded;
        }

        /// <summary>The keys of the range that have a value, in order, and how many there are.</summary>
        /// <param name="at">The revision to read at. 0: now, with what the transaction has written.</param>
        /// <param name="wanted">How many are wanted at least; 0: all.</param>
        /// <param name="pick">Takes those that matter from an index of the range. If there is one, only they come back.</param>
        private (List<FoundKey> Rows, long Count) RowsOf(in EtcdRange range, ulong at = 0, long wanted = 0, Func<AgeIndex, List<FoundKey>>? pick = null)
        {
            if (range.IsOneKey)
            {
                KeyVersion found = at == 0 ? VersionOf(range.Start.Span) : shard.PastVersion(range.Start.Span, at);
                return found.HasValue ? ([new FoundKey(range.Start, found)], 1) : ([], 0);
            }

            bool hasOwn = at == 0 && Writes.Count > 0;
            var (rows, count) = at == 0 && pick is not null && shard.IsBudgeted
                ? Pick(range, pick)
                : Scan(range, at == 0 ? shard._meta.Revision : at, hasOwn ? 0 : wanted);
            return hasOwn && Error is null ? WithOwn(range, rows, count) : (rows, count);
        }

        /// <summary>It counts what a scan would, because another replica may have no index.</summary>
        private (List<FoundKey> Rows, long Count) Pick(in EtcdRange range, Func<AgeIndex, List<FoundKey>> pick)
        {
            if (shard._ageIndexes.Find(range) is { } index)
            {
                Count(index.Count, index.RowBytes);
                return (pick(index), index.Count);
            }

            var (rows, count) = Scan(range, shard._meta.Revision, wanted: 0);
            if (Error is null) shard._ageIndexes.Offer(range, rows);
            return (rows, count);
        }

        /// <summary>Without the transaction's own writes. The store holds everything written before it.</summary>
        private (List<FoundKey> Rows, long Count) Scan(in EtcdRange range, ulong at, long wanted)
        {
            List<FoundKey> rows = [];
            long count = 0;
            if (range.IsEmpty) return (rows, count);
            bool countsDeleted = !shard.IsBudgeted;
            using KeyScan scan = shard._scan.Open(range.Start.Span, range.End!.Value, at, jumps: !countsDeleted);
            while (Error is null && scan.MoveNext())
            {
                bool isWanted = wanted == 0 || count < wanted;
                KeyVersion version = scan.Find(isCounted: !isWanted);

                // No scan can jump over a key that was written after the revision, so such a key counts too.
                if (version.HasValue || countsDeleted || scan.IsNewer) Count(1, version.HasValue ? scan.RowBytes : 0);
                if (!version.HasValue) continue;
                if (isWanted) rows.Add(new FoundKey(scan.Key.ToArray(), version, scan.RowBytes));
                count++;
            }

            return (rows, count);
        }

        /// <summary>The rows and their count as the transaction's own writes leave them.</summary>
        private (List<FoundKey> Rows, long Count) WithOwn(in EtcdRange range, List<FoundKey> rows, long count)
        {
            SortedDictionary<ReadOnlyMemory<byte>, KeyVersion> merged = new(s_byBytes);
            foreach (FoundKey row in rows) merged[row.Key] = row.Version;
            for (int i = 0; i < Writes.Count; i++)
            {
                var (key, replaced, version, _) = Writes[i];
                shard._work.OnRead(key.Length);
                if (!range.Contains(key.Span)) continue;
                merged[key] = version;
                count += (version.HasValue ? 1 : 0) - (replaced.HasValue ? 1 : 0);
            }

            CheckBudget();
            return ([.. merged.Where(row => row.Value.HasValue).Select(row => new FoundKey(row.Key, row.Value))], count);
        }
    }
}
