using RaftKv.MultiRaft;
using RaftKv.MultiRaft.Ports;
using RaftKv.MultiRaft.Wire;
using RaftKv.Raft;

namespace RaftKv.Kv;

/// <summary>
/// Tells other nodes where this leader has appended their forwarded writes, in one frame for each node and turn.
/// <see cref="EarlyAnswers"/> is the receiving side.
/// </summary>
/// <remarks>Only STEP uses this class. It is on the hot path.</remarks>
internal sealed class WritePositions(string nodeName, GroupWorker worker, IPeerLinks links)
{
    private readonly List<(NodeId Origin, PositionsFrame Frame)> _unsent = [];

    /// <summary>Adds a write that has just been appended, if its origin's replica will commit it sooner than this leader.</summary>
    public void Add(NodeId origin, ulong originBoot, ulong number, Proposal proposal)
    {
        // Callers that did not wait for a congested leader would let its backlog grow.
        if (worker.IsCongested) return;
        RaftGroup leader = worker.Find(proposal.Group)!;
        ReplicaId follower = leader.Configuration.ReplicaOn(origin);
        if (!leader.SharesCommitWith(follower) || !leader.IsInStep(follower) || links.ProtocolOf(origin) < Hello.PairProtocol) return;
        FrameFor(origin, originBoot).Positions.Add(new WritePosition(number, proposal.Index, leader.Term));
    }

    /// <summary>A frame that is lost costs only time, because this leader answers too.</summary>
    public void Flush()
    {
        foreach (var (origin, frame) in _unsent) links.Send(origin, frame.ToFrame().Written);
        _unsent.Clear();
    }

    private PositionsFrame FrameFor(NodeId origin, ulong originBoot)
    {
        foreach (var (node, frame) in _unsent)
            if (node == origin && frame.OriginBoot == originBoot) return frame;
        _unsent.Add((origin, new PositionsFrame(originBoot, nodeName, [])));
        return _unsent[^1].Frame;
    }
}
