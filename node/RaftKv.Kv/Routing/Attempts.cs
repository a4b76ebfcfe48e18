using RaftKv.Contracts;
using RaftKv.MultiRaft.Ports;
using RaftKv.Raft;

namespace RaftKv.Kv;

/// <summary>One try of a request at a replica of this node. It learns how the proposal, read or transfer ends, and passes that on.</summary>
internal abstract class Attempt(Router router, ReadOnlyMemory<byte> request) : IProposalOwner, IReadOwner, ITransferOwner
{
    private ReadPoint _point;

    protected Router Router { get; } = router;

    /// <summary>Of the shard's epoch, as the asking node knows it.</summary>
    public required ulong KnownVersion { get; init; }

    /// <summary>Of a read that any replica may serve once it has reached this. Set before the read is begun.</summary>
    public ReadBarrier? Barrier { get; set; }

    /// <summary>The leader had claims when the write was proposed. One may be its own.</summary>
    public bool MayHaveClaim { get; set; }

    /// <summary>No later attempt has taken its place, and somebody waits for it. On the STEP thread.</summary>
    public virtual bool IsCurrent => true;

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

    /// <summary>The rows of leases that <see cref="TableBudget"/> has admitted for this write. Disposing releases them.</summary>
    public IDisposable? PendingLeases { get; set; }

    /// <summary>The node whose client asks; default for this one.</summary>
    public virtual NodeId Origin => default;

    protected int RequestBytes => request.Length;

    /// <summary>The request was not begun here, and will not be: nothing was appended.</summary>
    public void Refuse(KvResponse refusal)
    {
        PendingLeases?.Dispose();
        OnRefused(refusal);
    }

    /// <summary>The write has waited for its numbers, and is appended now.</summary>
    public virtual void OnAppended(Proposal proposal) => Proposal = proposal;

    public void OnApplied(GroupId group, LogIndex index, Term term, object? result)
    {
        PendingLeases?.Dispose();
        LockSet? wanted = (result as Conflicted)?.Wanted;
        if (wanted is not null || (MayHaveClaim && result is not Conflicted)) Router.PostClaim(group, LockClaims.ClaimantOf(request), wanted);
        Complete(AnswersOf(group, term).Describe(index, result));
    }

    public void OnEnded(GroupId group, TransferResult result) => Complete(AnswersOf(group, result.Term).Describe(result));

    public void Serve(IStateMachine machine, GroupId group, Term term, bool isByLease)
    {
        KvStateMachine state = (KvStateMachine)machine;
        KvRequest asked = KvRequest.Decode(request);
        KvResponse? response = state.Meta.IsSequenced || Barrier is not null ? ServeSequenced(state, group, term, asked) : ServeOrAwait(state, group, term, asked);
        if (response is not null) Complete(isByLease ? response with { IsByLease = true } : response);
    }

    public virtual void OnSuperseded() => PendingLeases?.Dispose();

    public abstract void OnDropped();

    public abstract bool IsWanted { get; }

    protected abstract void Complete(KvResponse response);

    protected abstract void OnRefused(KvResponse refusal);

    private ShardAnswers AnswersOf(GroupId group, Term term) => new(Router, request, group, term);

    /// <summary>It waits in the state machine.</summary>
    protected virtual void OnWaiting()
    {
    }

    /// <summary>Null: the read waits for its mark or for a transaction, and is served then.</summary>
    private KvResponse? ServeSequenced(KvStateMachine state, GroupId group, Term term, in KvRequest asked)
    {
        // The asking node must see the split first. It may have to ask more shards, or for a frame.
        if (state.Meta.Epoch.Version > KnownVersion && asked.Operation != KvOperation.Reach) return AnswersOf(group, term).AfterSplit(state);
        if (asked.Operation == KvOperation.Changes && TryAwaitChange(state, group, term, ChangesRequest.Decode(asked.Value))) return null;
        if (!state.TryBeginRead(ref _point, asked, Barrier, KnownVersion, out ReadWait wait))
        {
            OnWaiting();
            state.AwaitRead(wait, () => IsWanted, () => Serve(state, group, term, isByLease: false));
            return null;
        }

        try
        {
            KvResponse response = AnswersOf(group, term).Serve(state, asked, AgeMicros, TimeMillis, isExact: Barrier is { IsExact: true });
            response.LacksReadRevision = Barrier is null;
            return response;
        }
        finally
        {
            state.EndRead();
        }
    }

    /// <summary>Null: a request for changes waits for its revision, and is served then.</summary>
    private KvResponse? ServeOrAwait(KvStateMachine state, GroupId group, Term term, in KvRequest asked) =>
        asked.Operation == KvOperation.Changes && TryAwaitChange(state, group, term, ChangesRequest.Decode(asked.Value))
            ? null
            : AnswersOf(group, term).Serve(state, asked, AgeMicros, TimeMillis);

    private bool TryAwaitChange(KvStateMachine state, GroupId group, Term term, ChangesRequest asked)
    {
        bool mayWait = asked.Waits && ShardAnswers.OwnsAll(state, asked);
        if (mayWait && Origin == default) state.FeedReserve.OnWaiting(asked);
        if (!mayWait || asked.Revision <= state.Meta.Revision) return false;
        if (IsWanted) state.AwaitChange(Origin, asked.Hashes, () => Serve(state, group, term, isByLease: false));
        return true;
    }
}

/// <summary>A try for a client of this node.</summary>
/// <param name="acknowledged">Where a write is noted; null for any other request.</param>
internal sealed class LocalAttempt(Router router, KvCall call, AcknowledgedWrite? acknowledged) : Attempt(router, call.Request)
{
    private readonly int _number = call.Attempts;

    public override bool IsCurrent => !call.IsCompleted && call.Attempts == _number;

    protected override void OnRefused(KvResponse refusal)
    {
        if (refusal.Conflict is null) call.TryComplete(refusal);
        else Router.PostCompletion(call, refusal, _number);
    }

    public override void OnAppended(Proposal proposal) => (Proposal, call.Proposal, call.MayBeAppended) = (proposal, proposal, true);

    protected override void OnWaiting() => call.HasWaitedHere = true;

    public override void OnSuperseded()
    {
        base.OnSuperseded();
        Router.PostRetry(call);
    }

    public override void OnDropped() => Router.Park(call);

    public override bool IsWanted => !call.IsCompleted;

    protected override void Complete(KvResponse response)
    {
        acknowledged?.OnAppliedHere(response.Index);
        // A refusal may speak of this attempt only, and STEP may just be beginning another one.
        bool mayBeOfOneAttempt = call.IsWrite && call.IsRepeatable && (response.Error is not null || !response.Items.IsEmpty);
        bool mayGoOn = response.Conflict is not null || Router.MustRereadAtRevision(call, response);
        if (mayBeOfOneAttempt || mayGoOn || response.IsMisrouted) Router.PostCompletion(call, response, _number);
        else call.TryComplete(response);
    }
}

/// <summary>A try for a client of another node: the answer goes back over the link.</summary>
internal sealed class ForwardedAttempt(Router router, NodeId origin, ulong originBoot, ulong number, ReadOnlyMemory<byte> request) : Attempt(router, request)
{
    /// <summary>What the attempt and its answer take in memory, besides request and values.</summary>
    private const int OwnBytes = 512;

    private KvResponse? _unsent;
    private volatile bool _isAnswered;

    public (ulong OriginBoot, ulong Number) Name => (originBoot, number);

    /// <summary>It has its answer, which may not have left yet.</summary>
    public bool IsAnswered => _isAnswered;

    /// <summary>
    /// An answer that the link does not take is kept for <see cref="OpenForwards"/>, which bounds it. Any other is dropped at once: APPLY
    /// holds all attempts of its turn, and their values would have no bound.
    /// </summary>
    public required bool KeepsUnsent { get; init; }

    /// <summary>The memory that an answer holds which could not be sent; else 0.</summary>
    public long UnsentBytes => _isAnswered && _unsent is { } unsent ? OwnBytes + RequestBytes + unsent.ValueBytes : 0;

    protected override void OnRefused(KvResponse refusal) => Complete(refusal);

    public override void OnSuperseded()
    {
        base.OnSuperseded();
        RefuseAsNoLeader("another leader's entry took its place in the log", leader: default);
    }

    public override void OnDropped() => RefuseAsNoLeader("leadership was lost before the read was confirmed", leader: default);

    public override bool IsWanted => true;

    public override NodeId Origin => origin;

    /// <summary>Answers that nothing was appended here, definitely; the origin asks elsewhere.</summary>
    public void RefuseAsNoLeader(string why, NodeId leader) => Complete(KvResponse.Fail(ErrorCode.NoLeader, why, Router.NodeName) with { LeaderHint = leader });

    /// <summary>For an answer that could not be sent. On the STEP thread.</summary>
    public bool TrySendAgain()
    {
        Complete(_unsent!);
        return _unsent is null;
    }

    protected override void Complete(KvResponse response)
    {
        _unsent = Router.TryAnswer(origin, new AnswerFrame(originBoot, number, response)) || !KeepsUnsent ? null : response;
        _isAnswered = true;
    }
}
