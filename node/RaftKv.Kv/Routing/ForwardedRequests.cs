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
/// <remarks>Owned by <see cref="Front"/>; on the STEP thread.</remarks>
internal sealed class ForwardedRequests(Front front, ulong bootId, GroupWorker worker, IPeerLinks links, RequestRunner runner)
{
    private readonly Dictionary<NodeId, (ulong BootId, NumberWindow Window)> _origins = [];

    /// <summary>Throws <see cref="MalformedException"/> for what no front of this protocol sends.</summary>
    public void OnForward(long now, NodeId from, in ForwardFrame frame)
    {
        KvRequest request = KvRequest.DecodeWhole(frame.Request);
        if (request.Operation == KvOperation.Expire) throw new MalformedException("an expire from another node: only leaders propose it");
        if (request.Operation == KvOperation.Split) throw new MalformedException("a split from another node: only leaders propose it");
        if (request.KeyAheadMillis != 0) throw new MalformedException("another node says how far an idempotency key is ahead: only leaders do");
        // For an earlier life of this process, or from an earlier life of that one: whoever asked has long given up.
        if (frame.AddresseeBoot != bootId || frame.OriginBoot != links.BootIdOf(from) || frame.RemainingMicros == 0) return;
        bool isNew = WindowOf(from, frame.OriginBoot).TryTake(frame.Number);
#if MUTANTS
        if (Mutants.On(Mutant.ForwardedTwiceAppendedTwice)) isNew = true;
#endif
        if (!isNew) return;

        GroupId group = frame.Group;
        ForwardedAttempt attempt = new(front, from, frame.OriginBoot, frame.Number, frame.Request);
        byte knownLevel = FeatureLevel.Of(links.ProtocolOf(from));
        switch (runner.TryRun(now, group, request.Operation, request.Consistency, frame.Request, attempt, knownLevel))
        {
            case RunStatus.Begun:
                front.Load.Count(group, request.Operation, frame.Request);
                break;
            case RunStatus.Refused:
                break;
            case RunStatus.NotHere:
                // Only what a replica here knows is passed on. Hints of other nodes would travel in circles.
                attempt.RefuseAsNoLeader($"node {front.NodeName} does not lead shard {group.Value}", worker.LeaderNodeOf(group) ?? default);
                break;
            case RunStatus.HandingOver:
                attempt.RefuseAsNoLeader($"node {front.NodeName} is handing over shard {group.Value}", worker.TransferTargetOf(group) ?? default);
                break;
            case var status:
                throw new InvariantViolatedException($"{group}: a forwarded request ended with {status}");
        }
    }

    /// <summary>The answer to a forwarded request for which the inbox had no room; null if nobody waits for one. From any thread.</summary>
    public byte[]? RefusalOf(ReadOnlyMemory<byte> body) => ForwardFrame.TryReadSender(body) is { } sender
        ? new AnswerFrame(sender.OriginBoot, sender.Number, KvResponse.Fail(ErrorCode.Overloaded, "too much waits for the shard's leader", front.NodeName)).ToFrame().ToArray()
        : null;

    private NumberWindow WindowOf(NodeId origin, ulong originBoot)
    {
        if (_origins.TryGetValue(origin, out var known) && known.BootId == originBoot) return known.Window;
        NumberWindow window = new();
        _origins[origin] = (originBoot, window);
        return window;
    }
}
