using RaftKv.Contracts;
using RaftKv.MultiRaft;
using RaftKv.MultiRaft.Ports;
using RaftKv.MultiRaft.Wire;
using RaftKv.Raft;

namespace RaftKv.Kv;

/// <summary>
/// Takes the requests that other nodes forward to this one, runs each at most once, and answers over the link. Only a replica here may run
/// them: nothing is forwarded a second time. The origin is told who leads instead.
/// </summary>
/// <remarks>Owned by <see cref="Router"/>; on the STEP thread.</remarks>
internal sealed class ForwardedRequests(Router router, ulong bootId, GroupWorker worker, IPeerLinks links, RequestRunner runner)
{
    /// <summary>No answer is kept for longer, whatever deadline its request names.</summary>
    private const long LongestWaitMicros = 600_000_000;

    /// <summary>For the reply to an inquiry, which names no deadline.</summary>
    private const long ReplyWaitMicros = 10_000_000;

    private readonly OpenForwards _open = new();
    private readonly Dictionary<NodeId, (ulong BootId, ReplayWindow Window)> _origins = [];

    /// <summary>Ticks must come.</summary>
    public bool HasOpen => !_open.IsEmpty;

    public void OnTick(long now) => _open.Sweep(now);

    /// <summary>Throws <see cref="MalformedException"/> for what no router of this protocol sends.</summary>
    public void OnForward(long now, NodeId from, in ForwardFrame frame)
    {
        KvRequest request = KvRequest.DecodeWhole(frame.Request);
        if (request.Info.LeaderCommand is { } name) throw new MalformedException($"{name} from another node: only leaders propose it");
        if (request.KeyAheadMillis != 0) throw new MalformedException("another node says how far an idempotency key is ahead: only leaders do");
        if (!IsCurrent(from, frame.OriginBoot, frame.AddresseeBoot) || frame.RemainingMicros == 0) return;
        bool isNew = WindowOf(from, frame.OriginBoot).TryTake(frame.Number);
#if MUTANTS
        if (Mutants.On(Mutant.ForwardedTwiceAppendedTwice)) isNew = true;
#endif
        if (!isNew) return;

        GroupId group = frame.Group;
        (ReadBarrier? barrier, ReadOnlyMemory<byte> encoded) = (null, frame.Request);
        if (request.Operation == KvOperation.ReadAt)
        {
            (barrier, encoded) = ReadBarrier.Unwrap(request.Value);
            request = KvRequest.Decode(encoded);
        }

        bool isKept = !KvCall.MayRepeat(request.Operation, encoded);
#if MUTANTS
        isKept &= !Mutants.On(Mutant.LostAnswerAwaited);
#endif
        ForwardedAttempt attempt = new(router, from, frame.OriginBoot, frame.Number, encoded)
        {
            KnownVersion = frame.EpochVersion,
            Barrier = barrier,
            KeepsUnsent = isKept,
        };
        if (isKept) _open.Add(now, attempt, now + (long)Math.Min(frame.RemainingMicros, LongestWaitMicros));
        bool hasOldRights = frame.AuthRevision < router.MinAuthRevision;
#if MUTANTS
        hasOldRights &= !Mutants.On(Mutant.ForwardOfOldRightsTaken);
#endif
        if (hasOldRights)
        {
            attempt.Refuse(KvResponse.Fail(ErrorCode.RightsChanged, $"node {router.NodeName} has newer rights than the request was checked against", router.NodeName));
            return;
        }

        byte knownLevel = FeatureLevel.Of(links.ProtocolOf(from));
        switch (runner.TryRun(now, group, request.Operation, request.Consistency, encoded, attempt, knownLevel))
        {
            case RunStatus.Begun or RunStatus.Waiting:
                router.Load.Count(group, request.Operation, encoded);
                break;
            case RunStatus.Refused:
                break;
            case RunStatus.NotHere:
                // Only what a replica here knows is passed on. Hints of other nodes would travel in circles.
                attempt.RefuseAsNoLeader($"node {router.NodeName} does not lead shard {group.Value}", worker.LeaderNodeOf(group) ?? default);
                break;
            case RunStatus.HandingOver:
                attempt.RefuseAsNoLeader($"node {router.NodeName} is handing over shard {group.Value}", worker.TransferTargetOf(group) ?? default);
                break;
            case var status:
                throw new InvariantViolatedException($"{group}: a forwarded request ended with {status}");
        }
    }

    /// <summary>
    /// The origin has waited for long. If its request has not arrived, the number is taken now: the request will never run, and the origin
    /// may send it anew. If the answer was lost on its way, or none will come, the outcome is unknown.
    /// </summary>
    public void OnInquiry(long now, NodeId from, in InquiryFrame inquiry)
    {
        if (!IsCurrent(from, inquiry.OriginBoot, inquiry.AddresseeBoot)) return;
        if (_open.Find(inquiry.OriginBoot, inquiry.Number) is { } open && WillAnswer(now, open)) return;
        ForwardedAttempt reply = new(router, from, inquiry.OriginBoot, inquiry.Number, request: default) { KnownVersion = 0, KeepsUnsent = true };
        _open.Add(now, reply, now + ReplyWaitMicros);
        bool hasArrived = !WindowOf(from, inquiry.OriginBoot).TryTake(inquiry.Number);
#if MUTANTS
        hasArrived &= !Mutants.On(Mutant.LostAnswerTakenForLostRequest);
#endif
        string lost = $"node {router.NodeName} has taken the request, and its answer is lost; it may have taken effect";
        if (hasArrived) reply.Refuse(KvResponse.Fail(ErrorCode.OutcomeUnknown, lost, router.NodeName));
        else reply.RefuseAsNoLeader($"the request has not reached node {router.NodeName}", leader: default);
    }

    /// <summary>The answer to a forwarded request for which the inbox had no room; null if nobody waits for one. From any thread.</summary>
    public byte[]? RefusalOf(ReadOnlyMemory<byte> body) => ForwardFrame.TryReadSender(body) is { } sender
        ? new AnswerFrame(sender.OriginBoot, sender.Number, KvResponse.Fail(ErrorCode.Overloaded, "too much waits for the shard's leader", router.NodeName)).ToFrame().ToArray()
        : null;

    /// <summary>False for an earlier life of this process, or from an earlier life of that one: whoever asked has long given up.</summary>
    private bool IsCurrent(NodeId from, ulong originBoot, ulong addresseeBoot) => addresseeBoot == bootId && originBoot == links.BootIdOf(from);

    /// <summary>A former leader that hears no new one may be cut off from its shard for long.</summary>
    private bool WillAnswer(long now, ForwardedAttempt open) =>
        open.IsAnswered ? open.UnsentBytes > 0 :
            open.Proposal == default || (!open.Proposal.IsLost(worker) && !router.IsLongLeaderless(now, open.Proposal.Group));

    private ReplayWindow WindowOf(NodeId origin, ulong originBoot)
    {
        if (_origins.TryGetValue(origin, out var known) && known.BootId == originBoot) return known.Window;
        ReplayWindow window = new();
        _origins[origin] = (originBoot, window);
        return window;
    }
}
