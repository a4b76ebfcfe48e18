using System.Runtime.InteropServices;
using Google.Protobuf;
using RaftKv.Contracts;
using RaftKv.MultiRaft.Ports;
using RaftKv.MultiRaft.Wire;
using RaftKv.Raft;

namespace RaftKv.Kv;

/// <summary>Makes a shard's response to one encoded request: it serves a read, or describes how a write or transfer has ended.</summary>
internal readonly struct ShardAnswers(ServingContext context, ReadOnlyMemory<byte> request, GroupId group, Term term)
{
    /// <summary>The node that the response names. A follower that answers for its leader names the leader.</summary>
    public string NodeName { get; init; } = context.NodeName;

    /// <summary>The rows that a worker thread has already scanned for this request, if it is a list that was handed off.</summary>
    public PinnedScan? Scanned { get; init; }

    public static string Compacted(ulong revision, ulong oldest) =>
        $"revision {revision} is older than the history kept, which begins at {oldest}";

    /// <summary>Tells whether the shard owns all the hashes whose changes are requested.</summary>
    public static bool OwnsAll(KvStateMachine state, ChangesRequest asked)
    {
        return state.Meta.Range.Contains(asked.Hashes);
    }

    /// <summary>Serves a read. The APPLY thread calls this between batches.</summary>
    /// <param name="isExact">Whether the request is part of a cross-shard read.</param>
    /// <param name="ageMicros">
    /// How far the replica may be out of date, which a stale read reports to the client. Null if it is not known.
    /// </param>
    public KvResponse Serve(KvStateMachine state, in KvRequest asked, long? ageMicros, ulong timeMillis, bool isExact = false) =>
        asked.Operation switch
        {
            KvOperation.Changes => ServeChanges(state, ChangesRequest.Decode(asked.Value), isExact),
            KvOperation.Evaluate => Describe(state.Applied, state.Evaluate(asked)),
            KvOperation.Reach => At(state) with { Term = state.AppliedTerm },
            KvOperation.Get => ServeCompacted(state, asked) ?? ServeGet(state, asked, ageMicros),
            KvOperation.GetMany => ServeMany(state, KvGets.Decode(asked.Value), ageMicros),
            KvOperation.ReadTxn => Describe(state.Applied, state.ReadTxn(KvTxn.Decode(asked.Value))),
            KvOperation.EtcdRead => Describe(state.Applied, state.ReadEtcd(EtcdTxn.Decode(asked.Value))),
            KvOperation.List => ServeList(state, KvListRequest.Decode(asked.Value), etcdRows: null),
            KvOperation.EtcdList => ServeList(state, KvListRequest.Decode(asked.Value), context.EtcdRows),
            KvOperation.Usage => state.ReadUsage(UsageRequest.Decode(asked.Value)) is { } page
                ? At(state) with
                {
                    Value = page.Encode(),
                }
                : AfterSplit(state),
            KvOperation.ReadLease or KvOperation.ListLeases or KvOperation.ListAttached => Describe(
                state.Applied,
                state.ReadLeases(asked, timeMillis)
            ),
            KvOperation.Recall => state.RecallTxn(asked) is { } first
                ? Describe(state.Applied, first)
                : At(state.Applied, state.Meta.Epoch),
            _ => throw new InvariantViolatedException($"{group}: a {asked.Operation} is served as a read"),
        };

    /// <summary>Returns the refusal for a request that concerns keys which the shard has lost in a split.</summary>
    public KvResponse AfterSplit(KvStateMachine state) => At(state) with { Error = ErrorCode.WrongShard, Detail = "the shard has split" };

    /// <summary>
    /// Serves a read of changes. A cross-shard read is also told the replica's progress (<c>Standing</c>), from which it decides whether it
    /// must ask this shard again.
    /// </summary>
    private KvResponse ServeChanges(KvStateMachine state, ChangesRequest asked, bool isExact) =>
        OwnsAll(state, asked)
            ? At(state) with
            {
                Changes = state.Changes(asked) with { Standing = isExact ? state.Standing : null },
            }
            : At(state) with
            {
                Error = ErrorCode.WrongShard,
                Detail = $"the shard does not own all of {asked.Hashes}",
            };

    /// <summary>Turns a result of the state machine into a response.</summary>
    /// <param name="result">What the state machine has returned for the entry at <paramref name="index"/>.</param>
    public KvResponse Describe(LogIndex index, object? result) =>
        result switch
        {
            KvApplied applied => Describe(index, applied),
            KvApplied[] items => Describe(index, items),
            KvTxnApplied txn => Describe(index, txn),
            EtcdApplied txn => Describe(index, txn),
            Conflicted refused => refused.Conflict.ToResponse(NodeName, group) with { Epoch = refused.Epoch, Term = term },
            StepApplied step => DescribeStep(index, step),
            _ => throw new InvariantViolatedException($"{group}: the entry at {index} has the result {result}"),
        };

    public KvResponse Describe(TransferResult result)
    {
        (string node, string shard) = (NodeName, $"shard {group.Value}");
        string stayed = $"stayed with {node}";
        (ErrorCode? error, string detail) = result.Outcome switch
        {
            TransferOutcome.Done => (null, ""),
            TransferOutcome.NoTarget => (ErrorCode.NoSuchNode, $"no such node holds a voter of {shard}; leadership {stayed}"),
            TransferOutcome.TargetDown => (
                ErrorCode.TransferFailed,
                $"the target's node is not heard from, its disk is stalled or it is stopping; leadership of {shard} {stayed}"
            ),
            TransferOutcome.TargetFull => (
                ErrorCode.TransferFailed,
                $"the target's disk is below its floor; leadership of {shard} {stayed}"
            ),
            TransferOutcome.Stayed => (
                ErrorCode.TransferFailed,
                $"the target lacks entries, or {shard} is transferring its leadership to another node; leadership {stayed}"
            ),
            TransferOutcome.NotTaken => (
                ErrorCode.TransferUnknown,
                $"the target was told to take over and did not in time; {node} still leads {shard}"
            ),
            TransferOutcome.Lost => (ErrorCode.TransferUnknown, $"{node} leads {shard} no more, and the target was not seen to take over"),
            _ => throw new InvariantViolatedException($"{group}: a transfer ended with {result.Outcome}"),
        };
        return At(LogIndex.Zero, ShardEpoch.Initial) with { Error = error, Detail = detail, LeaderHint = result.Leader };
    }

    /// <summary>
    /// Serves a get at a compacted revision, which is normally refused. A plan that reads a transaction's values afterwards knows the
    /// revision at which the key was modified, and sends it as the request's value. That version can be returned as long as it is still
    /// stored. Returns null for any other get.
    /// </summary>
    private KvResponse? ServeCompacted(KvStateMachine state, in KvRequest asked)
    {
        if (asked.Value.Length != sizeof(ulong) || asked.Revision == 0 || asked.Revision >= state.Meta.CompactRevision)
            return null;
        ulong modified = KvRequest.NumberOf(asked);
        return state.Meta.Range.Contains(KeyHash.Of(asked.Key.Span)) && state.PastValue(asked.Key.Span, modified) is { } value
            ? At(state) with
            {
                Revision = modified,
                Existed = true,
                Value = value,
            }
            : null;
    }

    private KvResponse ServeGet(KvStateMachine state, in KvRequest asked, long? ageMicros)
    {
        KvRead read = state.Get(asked.Key.Span, asked.Revision);
        (ErrorCode? error, string detail) = RefusalOf(asked.Revision, state);
        return new KvResponse
        {
            Error = read.IsInRange ? error : ErrorCode.WrongShard,
            Detail = detail,
            Node = NodeName,
            Group = group,
            Epoch = read.Epoch,
            Term = term,
            Index = read.Applied,
            Revision = error == ErrorCode.BadRevision ? read.ShardRevision : read.Revision,
            ShardRevision = read.ShardRevision,
            Created = read.Created,
            Version = read.Version,
            Existed = read.Value is not null,
            TtlMillis = read.TtlMillis,
            Lease = read.Lease,
            Value = read.Value,
            AgeMicros = ageMicros,
        };
    }

    /// <summary>Serves as many gets as fit the budget of bytes. The caller asks again for the others.</summary>
    private KvResponse ServeMany(KvStateMachine state, KvGets gets, long? ageMicros)
    {
        state.OnBatchOfGets(gets.Gets.Length);
        KvResponse place = At(state.Applied, state.Meta.Epoch);
        List<KvResponse> items = [];
        long budget = gets.MaxValueBytes;
        foreach (KvRequest get in gets.Gets)
        {
            KvResponse item = ServeGet(state, get, ageMicros);
            budget -= item.Value.Length;
            if (budget < 0)
                return items.Count == 0 ? place with { UnfitBytes = item.Value.Length } : place with { Items = [.. items] };
            items.Add(item);
        }

        return place with
        {
            Items = [.. items],
        };
    }

    /// <summary>
    /// Serves one chunk of a list. If <paramref name="etcdRows"/> is not null, the rows are returned in etcd's encoding, and it is the
    /// buffer for them.
    /// </summary>
    private KvResponse ServeList(KvStateMachine state, KvListRequest asked, ByteWriter? etcdRows)
    {
        (ErrorCode? error, string detail) = state.Meta.Range.Overlaps(asked.Range)
            ? RefusalOf(asked.Revision, state)
            : (ErrorCode.WrongShard, $"the shard owns no hash of {asked.Range}");
        if (error is not null)
            return At(state) with { Error = error, Detail = detail };
        etcdRows?.Clear();
        KvListChunk chunk = state.List(asked, etcdRows, Scanned)!;
        ReadOnlyMemory<byte> value = etcdRows is null ? chunk.Encode() : new EtcdPiece(chunk, etcdRows.WrittenMemory).Encode();

        // A list of the newest revision reports the revision that it has read. After a worker's scan, the shard may be further ahead.
        return At(state.Applied, state.Meta.Epoch, asked.Revision == 0 ? chunk.Revision : state.Now) with
        {
            Value = value,
        };
    }

    /// <summary>Returns an error if the shard cannot be read at this revision. Zero means the newest revision.</summary>
    private static (ErrorCode? Error, string Detail) RefusalOf(ulong revision, KvStateMachine state)
    {
        if (revision == 0)
            return (null, "");
        (ulong oldest, ulong newest) = (state.Meta.CompactRevision, state.Now);
        if (revision > newest)
            return (ErrorCode.BadRevision, $"revision {revision} is above {newest}, the newest one at index {state.Applied}");
        return revision < oldest ? (ErrorCode.RevisionCompacted, Compacted(revision, oldest)) : (null, "");
    }

    private KvResponse At(KvStateMachine state) => At(state.Applied, state.Meta.Epoch, state.Now);

    /// <summary>Creates a response that says only which replica answered, and at which position.</summary>
    private KvResponse At(LogIndex index, ShardEpoch epoch, ulong revision = 0) =>
        new()
        {
            Node = NodeName,
            Group = group,
            Epoch = epoch,
            Term = term,
            Index = index,
            Revision = revision,
        };

    /// <summary>
    /// Describes a transaction. A replay is a retry that was recognized by its idempotency key, and it reports the log position of the
    /// first attempt.
    /// </summary>
    private KvResponse Describe(LogIndex index, KvTxnApplied txn)
    {
        KvResponse whole = At(txn.IsReplay ? txn.FirstIndex : index, txn.Epoch, txn.Revision) with
        {
            Term = txn.IsReplay ? txn.FirstTerm : term,
            Succeeded = txn.Succeeded,
            IsReplay = txn.IsReplay,
        };
        if (txn.Error is { } error)
            return Refused(whole with { RefusedItem = txn.RefusedItem }, error, txn.Exceeded);
        return whole with { Items = [.. txn.Items.Select(DescribeItem)], Deferred = txn.Deferred };

        KvResponse DescribeItem(KvTxnItem item)
        {
            KvResponse response = whole with
            {
                Revision = item.Revision,
                PrevRevision = item.PrevRevision,
                Created = item.Created,
                Version = item.Version,
                Existed = item.Existed,
                TtlMillis = item.TtlMillis,
                Value = item.Value,
            };
            return item.IsValueGone ? response.AsValueGone() : response;
        }
    }

    private KvResponse Describe(LogIndex index, EtcdApplied txn)
    {
        KvResponse response = At(index, txn.Epoch, txn.Revision);
        if (txn.Error is { } error)
            return Refused(response, error, txn.Exceeded);
        if (txn.Leases is { } leases)
            return response with { Value = leases.Encode() };
        return response with { Value = txn.Response?.ToByteArray(), Deferred = txn.Deferred };
    }

    /// <summary>Describes a step of a cross-shard transaction's two-phase commit.</summary>
    private KvResponse DescribeStep(LogIndex index, StepApplied step)
    {
        KvResponse done = Describe(index, step.Result);
        return done with { Decision = step.Decision, Value = step.Value.IsEmpty ? done.Value : step.Value };
    }

    private KvResponse Describe(LogIndex index, KvApplied[] batch)
    {
        KvResponse[] items = new KvResponse[batch.Length];
        for (int i = 0; i < items.Length; i++)
            items[i] = Describe(index, batch[i]);
        return At(index, batch[0].Epoch) with { Items = ImmutableCollectionsMarshal.AsImmutableArray(items) };
    }

    private KvResponse Describe(LogIndex index, KvApplied applied)
    {
        KvResponse response = new()
        {
            Node = NodeName,
            Group = group,
            Epoch = applied.Epoch,
            Term = applied.IsReplay ? applied.FirstTerm : term,
            Index = applied.IsReplay ? applied.FirstIndex : index,
            IsReplay = applied.IsReplay,
            Revision = applied.Revision,
            PrevRevision = applied.PrevRevision,
            Created = applied.Created,
            Version = applied.Version,
            Existed = applied.Existed,
            Number = applied.Number,
        };
        return applied.Error is { } error ? Refused(response, error, applied.Exceeded) : response;
    }

    public KvResponse TooLarge(LimitExceeded exceeded) =>
        Refused(
            new KvResponse
            {
                Node = NodeName,
                Group = group,
                Term = term,
            },
            ErrorCode.BatchTooLarge,
            exceeded
        );

    /// <summary>Adds to a response why the state machine has refused the request.</summary>
    private KvResponse Refused(KvResponse response, ErrorCode error, LimitExceeded? exceeded) =>
        exceeded is null
            ? response with
            {
                Error = error,
                Detail = DetailOf(error, response.Revision),
            }
            : (response with { Error = error, Detail = DetailOf(exceeded) }).Over(exceeded.Limit, exceeded.Actual);

    private string DetailOf(ErrorCode refusal, ulong revision)
    {
        if (refusal == ErrorCode.PreconditionFailed)
            return $"the key's revision is {revision}";
        if (refusal == ErrorCode.NotANumber)
            return "the key's value is not a number as an add writes it: decimal, within 64 bits, and without a plus, leading zeros, "
                + "spaces or a line break";
        if (refusal == ErrorCode.IdempotencyKeyReused)
            return "the idempotency key names another request on this key, or another value, condition or ttl";
        if (refusal == ErrorCode.IdempotencyWindowPassed)
            return context.KeyClock.PassedDetail(request);
        if (refusal == ErrorCode.LeaseNotFound)
            return "the lease has expired, was revoked, or was never granted";
        if (refusal == ErrorCode.PermissionDenied)
            return LeaseState.OfAnotherUser;
        if (refusal == ErrorCode.LeaseElsewhere && context.IsSequenceAdopted)
            return "the key's shard has a lease of this id that was granted with a tag, and may not be the one meant: use a new lease";
        if (refusal == ErrorCode.LeaseElsewhere)
            return new Conflict(ConflictKind.NoTicket).Refusal.Detail;
        if (refusal == ErrorCode.Fenced)
            return $"the lock is not held with token {KvRequest.Decode(request).Fence?.Token} any more";
        if (refusal == ErrorCode.SpansShards)
            return new Conflict(ConflictKind.Spans).Refusal.Detail;
        return refusal == ErrorCode.WrongShard ? "the shard does not own all of the request's keys" : "";
    }

    private string DetailOf(LimitExceeded exceeded)
    {
        var (kind, limit, actual) = exceeded;
        return kind switch
        {
            LimitKind.AnswerBytes => $"the response would exceed the limit of {limit} bytes of keys and values. "
                + $"Counting stopped at {actual} bytes, so it may be far larger. "
                + "Ask for fewer keys; in an etcd transaction or delete, drop prev_kv or give each range a limit",
            LimitKind.StoreBytes => $"it would read and write {actual} bytes in the store or more; the limit is {limit}",
            LimitKind.RangeKeys => $"it would look at {actual} keys in its ranges or more; the limit is {limit}",
            LimitKind.Leases => $"the shard has {actual} leases, the limit is {limit}",
            LimitKind.LeaseKeys => $"the lease has {actual} keys, the limit is {limit}",
            LimitKind.LeaseEndBytes => $"the end of the lease would read and write {actual} bytes for its keys, the limit is {limit}",
            LimitKind.IdempotencyRecords => $"the shard's idempotency records have come to {actual}, the limit is {limit}; they expire",
            LimitKind.IdempotencyBytes => $"the shard's idempotency records take {actual} bytes, the limit is {limit}; they expire",
            LimitKind.Minimum or LimitKind.Maximum when limit is long.MinValue or long.MaxValue =>
                $"the key's number is {actual}, and the result would not fit in 64 bits",
            LimitKind.Minimum => $"the key's number is {actual}, and the result would be below the minimum of {limit}",
            LimitKind.Maximum => $"the key's number is {actual}, and the result would be above the maximum of {limit}",
            LimitKind.KeyAheadMillis => context.KeyClock.AheadDetail(request),
            _ => throw new InvariantViolatedException($"a request was refused by the limit {kind}"),
        };
    }
}
