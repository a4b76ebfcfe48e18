using RaftKv.Contracts;
using RaftKv.MultiRaft.Ports;
using RaftKv.MultiRaft.Wire;
using RaftKv.Raft;

namespace RaftKv.Kv;

/// <summary>An attempt for a request that another node has forwarded. The answer goes back to that node over the peer link.</summary>
internal sealed class ForwardedAttempt(
    ServingContext context, IPeerLinks links, NodeId origin, ulong originBoot, ulong number, ReadOnlyMemory<byte> request,
    long deadlineMicros) : Attempt(context, request)
{
    /// <summary>
    /// The approximate fixed memory cost of an attempt and its answer. It excludes the encoded request and the values of any keys that the
    /// answer returns.
    /// </summary>
    private const int OverheadBytes = 512;

    private KvResponse? _unsent;
    private volatile bool _isAnswered;

    public (ulong OriginBoot, ulong Number) Id => (originBoot, number);

    public override NodeId Origin => origin;

    public override bool IsWanted => true;

    public override long DeadlineMicros => deadlineMicros;

    /// <summary>Whether the answer has been produced. It may not have been sent yet.</summary>
    public bool IsAnswered => _isAnswered;

    /// <summary>
    /// Whether to keep the answer for resending if the connection to the forwarding node is down or full. Set this only for attempts that
    /// <see cref="OpenForwards"/> tracks, because only that class resends kept answers and limits their memory.
    /// </summary>
    public required bool KeepsUnsent { get; init; }

    /// <summary>The memory held by an answer that could not be sent, or zero if there is no such answer.</summary>
    public long UnsentBytes => _isAnswered && _unsent is { } unsent ? OverheadBytes + RequestBytes + unsent.ValueBytes : 0;

    public override void OnSuperseded()
    {
        base.OnSuperseded();
        RefuseAsNoLeader("another leader's entry took its place in the log", leader: default);
    }

    public override void OnDropped() => RefuseAsNoLeader("leadership was lost before the read was confirmed", leader: default);

    /// <summary>
    /// Answers the forwarding node with a "no leader" error. This error guarantees that the attempt will never be applied, so the
    /// forwarding node can safely retry the request.
    /// </summary>
    public void RefuseAsNoLeader(string why, NodeId leader) =>
        Complete(KvResponse.Fail(ErrorCode.NoLeader, why, Context.NodeName) with { LeaderHint = leader });

    /// <summary>Retries sending an answer that the peer connection could not take earlier. Only STEP may call this.</summary>
    public bool TrySendAgain()
    {
        Complete(_unsent!);
        return _unsent is null;
    }

    protected override void OnRefused(KvResponse refusal) => Complete(refusal);

    protected override void Complete(KvResponse response)
    {
        KvResponse adapted = links.ProtocolOf(origin) < Hello.EtcdProtocol ? response.ForFirstRelease() : response;
        bool isSent = links.Send(origin, new AnswerFrame(originBoot, number, adapted).ToFrame().Written) == SendStatus.Queued;
        _unsent = isSent || !KeepsUnsent ? null : response;
        _isAnswered = true;
    }
}
