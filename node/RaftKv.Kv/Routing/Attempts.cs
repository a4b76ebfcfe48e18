using System.Runtime.InteropServices;
using Google.Protobuf;
using RaftKv.Contracts;
using RaftKv.MultiRaft.Ports;
using RaftKv.MultiRaft.Wire;
using RaftKv.Raft;

namespace RaftKv.Kv;

/// <summary>
/// One try of a request at the group this node leads: proposes, reads or hands over, and turns what comes of it into a response.
/// </summary>
internal abstract class Attempt(Front front, ReadOnlyMemory<byte> request) : IProposalOwner, IReadOwner, ITransferOwner
{
    protected Front Front { get; } = front;

    /// <summary>
    /// Of the state that a stale read is served from; see <see cref="KvResponse.AgeMicros"/>. Set before the read is begun.
    /// </summary>
    public long? AgeMicros { get; set; }

    /// <summary>The shard's time at its leader, for a read of leases. Set before the read is begun.</summary>
    public ulong TimeMillis { get; set; }

    /// <summary>A stale read waits until this index is applied. Set before the read is begun.</summary>
    public LogIndex LeastIndex { get; set; }

    /// <summary>Set when a write is appended.</summary>
    public Proposal Proposal { get; set; }

    /// <summary>The node whose client asks; default for this one.</summary>
    public virtual NodeId Origin => default;

    protected int RequestBytes => request.Length;

    /// <summary>The request was not begun here, and will not be: nothing was appended.</summary>
    public abstract void Refuse(KvResponse refusal);

    /// <inheritdoc/>
    public void OnApplied(GroupId group, LogIndex index, Term term, object? result)
    {
        Complete(result switch
        {
            KvApplied applied => Describe(group, index, term, applied),
            KvApplied[] items => Place(group, index, term) with { Epoch = items[0].Epoch, Items = ImmutableCollectionsMarshal.AsImmutableArray(Array.ConvertAll(items, item => Describe(group, index, term, item))) },
            KvTxnApplied txn => Describe(group, index, term, txn),
            EtcdApplied txn => Describe(group, index, term, txn),
            _ => throw new InvariantViolatedException($"{group}: the entry at {index} has the result {result}"),
        });
    }

    /// <inheritdoc/>
    public void Serve(IStateMachine machine, GroupId group, Term term, bool isByLease)
    {
        KvStateMachine state = (KvStateMachine)machine;
        KvRequest asked = KvRequest.Decode(request);
        KvResponse? response = asked.Operation switch
        {
            KvOperation.Get => ServeGet(state, group, term, asked),
            KvOperation.GetMany => ServeMany(state, group, term, KvGets.Decode(asked.Value)),
            KvOperation.ReadTxn => Describe(group, state.Applied, term, state.ReadTxn(KvTxn.Decode(asked.Value))),
            KvOperation.EtcdRead => Describe(group, state.Applied, term, state.ReadEtcd(EtcdTxn.Decode(asked.Value))),
            KvOperation.List => ServeList(state, group, term, KvListRequest.Decode(asked.Value), etcdRows: null),
            KvOperation.EtcdList => ServeList(state, group, term, KvListRequest.Decode(asked.Value), Front.EtcdRows),
            KvOperation.Changes => ServeChanges(state, group, term, ChangesRequest.Decode(asked.Value)),
            KvOperation.ReadLease or KvOperation.ListLeases => Describe(group, state.Applied, term, state.ReadLeases(asked, TimeMillis)),
            KvOperation.Recall when state.RecallTxn(asked) is { } first => Describe(group, state.Applied, term, first),
            KvOperation.Recall => Place(group, state.Applied, term) with { Epoch = state.Meta.Epoch },
            _ => throw new InvariantViolatedException($"{group}: a {asked.Operation} is served as a read"),
        };
        if (response is not null) Complete(isByLease ? response with { IsByLease = true } : response);
    }

    /// <inheritdoc/>
    public void OnEnded(GroupId group, TransferResult result)
    {
        KvResponse place = Place(group, LogIndex.Zero, result.Term) with { LeaderHint = result.Leader };
        Complete(result.Outcome switch
        {
            TransferOutcome.Done => place,
            TransferOutcome.NoTarget => place with { Error = ErrorCode.NoSuchNode, Detail = $"no such node holds a voter of shard {group.Value}; leadership stayed with {Front.NodeName}" },
            TransferOutcome.TargetDown => place with { Error = ErrorCode.TransferFailed, Detail = $"the target's node is not heard from, its disk is stalled or it is stopping; leadership of shard {group.Value} stayed with {Front.NodeName}" },
            TransferOutcome.TargetFull => place with { Error = ErrorCode.TransferFailed, Detail = $"the target's disk is below its floor, so it would refuse puts; leadership of shard {group.Value} stayed with {Front.NodeName}" },
            TransferOutcome.Stayed => place with { Error = ErrorCode.TransferFailed, Detail = $"the target lacks entries, or shard {group.Value} is being handed over to another node; leadership stayed with {Front.NodeName}" },
            TransferOutcome.NotTaken => place with { Error = ErrorCode.TransferUnknown, Detail = $"the target was told to take over and did not in time; {Front.NodeName} still leads shard {group.Value}" },
            TransferOutcome.Lost => place with { Error = ErrorCode.TransferUnknown, Detail = $"{Front.NodeName} leads shard {group.Value} no more, and the target was not seen to take over" },
            _ => throw new InvariantViolatedException($"{group}: a transfer ended with {result.Outcome}"),
        });
    }

    private KvResponse ServeGet(KvStateMachine state, GroupId group, Term term, in KvRequest asked)
    {
        KvRead read = state.Get(asked.Key.Span, asked.Revision);
        bool isAhead = asked.Revision > read.ShardRevision;
        bool isCompacted = asked.Revision != 0 && asked.Revision < read.CompactRevision;
        return new KvResponse
        {
            Error = !read.IsInRange ? ErrorCode.WrongShard : isAhead ? ErrorCode.BadRevision : isCompacted ? ErrorCode.RevisionCompacted : null,
            Detail = isCompacted ? Compacted(asked.Revision, read.CompactRevision) : isAhead ? $"revision {asked.Revision} is above {read.ShardRevision}, the newest one at index {read.Applied}" : "",
            Node = Front.NodeName,
            Group = group,
            Epoch = read.Epoch,
            Term = term,
            Index = read.Applied,
            Revision = isAhead ? read.ShardRevision : read.Revision,
            ShardRevision = read.ShardRevision,
            Created = read.Created,
            Version = read.Version,
            Existed = read.Value is not null,
            TtlMillis = read.TtlMillis,
            Lease = read.Lease,
            Value = read.Value,
            AgeMicros = AgeMicros,
        };
    }

    /// <summary>As many gets as their values fit the budget; whoever asked asks for the others again.</summary>
    private KvResponse ServeMany(KvStateMachine state, GroupId group, Term term, KvGets gets)
    {
        KvResponse place = Place(group, state.Applied, term) with { Epoch = state.Meta.Epoch };
        List<KvResponse> items = [];
        long budget = gets.MaxValueBytes;
        foreach (KvRequest get in gets.Gets)
        {
            KvResponse item = ServeGet(state, group, term, get);
            budget -= item.Value.Length;
            if (budget < 0) return items.Count == 0 ? place.WithUnfit(item.Value.Length) : place with { Items = [.. items] };
            items.Add(item);
        }

        return place with { Items = [.. items] };
    }

    private KvResponse ServeList(KvStateMachine state, GroupId group, Term term, KvListRequest asked, ByteWriter? etcdRows)
    {
        KvResponse place = Place(group, state.Applied, term) with { Epoch = state.Meta.Epoch, Revision = state.Meta.Revision };
        if (!state.Meta.Range.Overlaps(asked.Range)) return place with { Error = ErrorCode.WrongShard, Detail = $"the shard owns no hash of {asked.Range}" };
        if (asked.Revision > state.Meta.Revision) return place with { Error = ErrorCode.BadRevision, Detail = $"revision {asked.Revision} is above {state.Meta.Revision}, the newest one at index {state.Applied}" };
        if (asked.Revision != 0 && asked.Revision < state.Meta.CompactRevision) return place with { Error = ErrorCode.RevisionCompacted, Detail = Compacted(asked.Revision, state.Meta.CompactRevision) };
        etcdRows?.Clear();
        KvListChunk chunk = state.List(asked, etcdRows)!;
        return place with { Value = etcdRows is null ? chunk.Encode() : new EtcdPiece(chunk, etcdRows.WrittenMemory).Encode() };
    }

    /// <summary>Null: it waits for its revision, and is served then.</summary>
    private KvResponse? ServeChanges(KvStateMachine state, GroupId group, Term term, ChangesRequest asked)
    {
        KvResponse place = Place(group, state.Applied, term) with { Epoch = state.Meta.Epoch, Revision = state.Meta.Revision };
        bool ownsAll = state.Meta.Range.Contains(asked.Hashes);
#if MUTANTS
        ownsAll |= Mutants.On(Mutant.WatchStaysWithParent) && state.Meta.Range.Overlaps(asked.Hashes);
#endif
        if (!ownsAll) return place with { Error = ErrorCode.WrongShard, Detail = $"the shard does not own all of {asked.Hashes}" };
        if (asked.Waits && Origin == default) state.FeedReserve.OnWaiting(asked);
        if (!asked.Waits || asked.Revision <= state.Meta.Revision) return place with { Value = state.Changes(asked).Encode() };
        if (IsWanted) state.AwaitChange(Origin, asked.Hashes, () => Serve(state, group, term, isByLease: false));
        return null;
    }

    public static string Compacted(ulong revision, ulong oldest) =>
        $"revision {revision} is older than the history kept, which begins at {oldest}";

    private KvResponse Place(GroupId group, LogIndex index, Term term) => new() { Node = Front.NodeName, Group = group, Term = term, Index = index };

    private KvResponse Describe(GroupId group, LogIndex index, Term term, KvTxnApplied txn)
    {
        KvResponse whole = Place(group, txn.IsReplay ? txn.FirstIndex : index, txn.IsReplay ? txn.FirstTerm : term) with
        {
            Error = txn.Error,
            Detail = txn.Error is null ? "" : DetailOf(txn.Error, txn.Exceeded),
            Epoch = txn.Epoch,
            Revision = txn.Revision,
            Succeeded = txn.Succeeded,
            IsReplay = txn.IsReplay,
        };
        if (txn.Exceeded is { } exceeded) return whole.Over(exceeded.Limit, exceeded.Actual);
        return whole with
        {
            Items = [.. txn.Items.Select(item => whole with
            {
                Revision = item.Revision,
                PrevRevision = item.PrevRevision,
                Created = item.Created,
                Version = item.Version,
                Existed = item.Existed,
                TtlMillis = item.TtlMillis,
                Value = item.Value,
                Error = item.IsValueGone ? ErrorCode.RevisionCompacted : null,
                Detail = item.IsValueGone ? $"the value that was found at revision {item.Revision} is not repeated; it can be read there while history is kept" : "",
            })],
        };
    }

    /// <summary>Its value is the encoded response.</summary>
    private KvResponse Describe(GroupId group, LogIndex index, Term term, EtcdApplied txn)
    {
        KvResponse response = Place(group, index, term) with
        {
            Error = txn.Error,
            Detail = txn.Error is null ? "" : DetailOf(txn.Error, txn.Exceeded),
            Epoch = txn.Epoch,
            Revision = txn.Revision,
        };
        if (txn.Exceeded is { } exceeded) return response.Over(exceeded.Limit, exceeded.Actual);
        if (txn.Leases is { } leases) return response with { Value = leases.Encode() };
        return txn.Response is { } found ? response with { Value = found.ToByteArray() } : response;
    }

    private KvResponse Describe(GroupId group, LogIndex index, Term term, KvApplied applied)
    {
        KvResponse response = new()
        {
            Error = applied.Error,
            Detail = applied.Error == ErrorCode.PreconditionFailed ? $"the key's revision is {applied.Revision}" : applied.Error is null ? "" : DetailOf(applied.Error, applied.Exceeded),
            Node = Front.NodeName,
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
        };
        return applied.Exceeded is { } exceeded ? response.Over(exceeded.Limit, exceeded.Actual) : response;
    }

    /// <summary>Why it was refused at apply.</summary>
    private string DetailOf(ErrorCode refusal, LimitExceeded? exceeded)
    {
        if (exceeded is not null) return DetailOf(exceeded);
        if (refusal == ErrorCode.IdempotencyKeyReused) return "the idempotency key names another request on this key, or another value, condition or ttl";
        if (refusal == ErrorCode.IdempotencyWindowPassed) return Front.KeyClock.PassedDetail(request);
        if (refusal == ErrorCode.LeaseNotFound) return "the lease has expired, was revoked, or was never granted";
        if (refusal == ErrorCode.LeaseElsewhere) return "no lease of this id has the key's tag: grant it with the {tag} that its keys have";
        if (refusal == ErrorCode.Fenced) return $"the lock is not held with token {KvRequest.Decode(request).Fence?.Token} any more";
        if (refusal == ErrorCode.SpansShards) return "its keys, or the lock of its fence, are in several shards: give them the same {tag}";
        return refusal == ErrorCode.WrongShard ? "the shard does not own all of the request's keys" : "";
    }

    private string DetailOf(LimitExceeded exceeded)
    {
        var (kind, limit, actual) = exceeded;
        return kind switch
        {
            LimitKind.AnswerBytes => $"it would answer with {actual} bytes of keys and values or more; the limit is {limit}",
            LimitKind.StoreBytes => $"it would read and write {actual} bytes in the store or more; the limit is {limit}",
            LimitKind.RangeKeys => $"it would look at {actual} keys in its ranges or more; the limit is {limit}",
            LimitKind.Leases => $"the shard has {actual} leases, the limit is {limit}",
            LimitKind.LeaseKeys => $"the lease has {actual} keys, the limit is {limit}",
            LimitKind.LeaseEndBytes => $"the end of the lease would read and write {actual} bytes for its keys, the limit is {limit}",
            LimitKind.IdempotencyRecords => $"the shard's idempotency records have come to {actual}, the limit is {limit}; they expire",
            LimitKind.IdempotencyBytes => $"the shard's idempotency records take {actual} bytes, the limit is {limit}; they expire",
            LimitKind.KeyAheadMillis => Front.KeyClock.AheadDetail(request),
            _ => throw new InvariantViolatedException($"a request was refused by the limit {kind}"),
        };
    }

    /// <inheritdoc/>
    public abstract void OnSuperseded();

    /// <inheritdoc/>
    public abstract void OnDropped();

    /// <inheritdoc/>
    public abstract bool IsWanted { get; }

    protected abstract void Complete(KvResponse response);
}

/// <summary>A try for a client of this node.</summary>
/// <param name="acknowledged">Where a write is noted; null for any other request.</param>
internal sealed class LocalAttempt(Front front, KvCall call, AcknowledgedWrite? acknowledged) : Attempt(front, call.Request)
{
    private readonly int _number = call.Attempts;

    /// <inheritdoc/>
    public override void Refuse(KvResponse refusal) => call.TryComplete(refusal);

    /// <inheritdoc/>
    public override void OnSuperseded() => Front.PostRetry(call);

    /// <inheritdoc/>
    public override void OnDropped() => Front.Park(call);

    /// <inheritdoc/>
    public override bool IsWanted => !call.IsCompleted;

    protected override void Complete(KvResponse response)
    {
        acknowledged?.OnAppliedHere(response.Index);
        // A refusal may speak of this attempt only, and STEP may just be beginning another one.
        bool mayBeOfOneAttempt = call.IsWrite && call.IsRepeatable && (response.Error is not null || !response.Items.IsEmpty);
        if (mayBeOfOneAttempt || response.IsMisrouted) Front.PostCompletion(call, response, _number);
        else call.TryComplete(response);
    }
}

/// <summary>A try for a client of another node: the answer goes back over the link.</summary>
internal sealed class ForwardedAttempt(Front front, NodeId origin, ulong originBoot, ulong number, ReadOnlyMemory<byte> request) : Attempt(front, request)
{
    /// <summary>What the attempt and its answer take in memory, besides request and values.</summary>
    private const int OwnBytes = 512;

    private KvResponse? _unsent;
    private volatile bool _isAnswered;

    public (ulong OriginBoot, ulong Number) Name => (originBoot, number);

    /// <summary>It has its answer, which may not have left yet.</summary>
    public bool IsAnswered => _isAnswered;

    /// <summary>The memory that an answer holds which could not be sent; else 0.</summary>
    public long UnsentBytes => _isAnswered && _unsent is { } unsent ? OwnBytes + RequestBytes + unsent.ValueBytes : 0;

    /// <inheritdoc/>
    public override void Refuse(KvResponse refusal) => Complete(refusal);

    /// <inheritdoc/>
    public override void OnSuperseded() => RefuseAsNoLeader("another leader's entry took its place in the log", leader: default);

    /// <inheritdoc/>
    public override void OnDropped() => RefuseAsNoLeader("leadership was lost before the read was confirmed", leader: default);

    /// <inheritdoc/>
    public override bool IsWanted => true;

    public override NodeId Origin => origin;

    /// <summary>Answers that nothing was appended here, definitely; the origin asks elsewhere.</summary>
    public void RefuseAsNoLeader(string why, NodeId leader) => Complete(KvResponse.Fail(ErrorCode.NoLeader, why, Front.NodeName) with { LeaderHint = leader });

    /// <summary>For an answer that could not be sent. On the STEP thread.</summary>
    public bool TrySendAgain()
    {
        Complete(_unsent!);
        return _unsent is null;
    }

    protected override void Complete(KvResponse response)
    {
        _unsent = Front.TryAnswer(origin, new AnswerFrame(originBoot, number, response)) ? null : response;
        _isAnswered = true;
    }
}
