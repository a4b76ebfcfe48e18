using RaftKv.Contracts;
using RaftKv.MultiRaft.Ports;
using RaftKv.Raft;

namespace RaftKv.Kv;

/// <summary>One try of a request at a replica of this node. It learns how the proposal, read or transfer ends, and passes that on.</summary>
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

    public void OnApplied(GroupId group, LogIndex index, Term term, object? result) =>
        Complete(AnswersOf(group, term).Describe(index, result));

    public void OnEnded(GroupId group, TransferResult result) => Complete(AnswersOf(group, result.Term).Describe(result));

    public void Serve(IStateMachine machine, GroupId group, Term term, bool isByLease)
    {
        KvStateMachine state = (KvStateMachine)machine;
        KvRequest asked = KvRequest.Decode(request);
        KvResponse? response = asked.Operation == KvOperation.Changes
            ? ServeOrAwait(state, group, term, ChangesRequest.Decode(asked.Value))
            : AnswersOf(group, term).Serve(state, asked, AgeMicros, TimeMillis);
        if (response is not null) Complete(isByLease ? response with { IsByLease = true } : response);
    }

    public abstract void OnSuperseded();

    public abstract void OnDropped();

    public abstract bool IsWanted { get; }

    protected abstract void Complete(KvResponse response);

    private ShardAnswers AnswersOf(GroupId group, Term term) => new(Front, request, group, term);

    /// <summary>Null: the request waits for its revision, and is served then.</summary>
    private KvResponse? ServeOrAwait(KvStateMachine state, GroupId group, Term term, ChangesRequest asked)
    {
        bool mayWait = asked.Waits && ShardAnswers.OwnsAll(state, asked);
        if (mayWait && Origin == default) state.FeedReserve.OnWaiting(asked);
        if (!mayWait || asked.Revision <= state.Meta.Revision) return AnswersOf(group, term).ServeChanges(state, asked);
        if (IsWanted) state.AwaitChange(Origin, asked.Hashes, () => Serve(state, group, term, isByLease: false));
        return null;
    }
}

/// <summary>A try for a client of this node.</summary>
/// <param name="acknowledged">Where a write is noted; null for any other request.</param>
internal sealed class LocalAttempt(Front front, KvCall call, AcknowledgedWrite? acknowledged) : Attempt(front, call.Request)
{
    private readonly int _number = call.Attempts;

    public override void Refuse(KvResponse refusal) => call.TryComplete(refusal);

    public override void OnSuperseded() => Front.PostRetry(call);

    public override void OnDropped() => Front.Park(call);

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

    public override void Refuse(KvResponse refusal) => Complete(refusal);

    public override void OnSuperseded() => RefuseAsNoLeader("another leader's entry took its place in the log", leader: default);

    public override void OnDropped() => RefuseAsNoLeader("leadership was lost before the read was confirmed", leader: default);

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
