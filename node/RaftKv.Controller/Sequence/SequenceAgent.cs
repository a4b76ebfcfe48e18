using RaftKv.Kv;
using RaftKv.MultiRaft;
using RaftKv.MultiRaft.Wire;

namespace RaftKv.Controller;

/// <summary>
/// The sequence's part of every node. It links the front to the sequencer, is the sequencer while this node leads shard 0, and lets the
/// shards that are led here adopt the sequence. On the STEP thread.
/// </summary>
internal sealed class SequenceAgent(AgentOptions options, GroupWorker worker, SequenceRouting routing, ControlLinks links, Func<ClusterState> state)
    : ISequencerLink
{
    private SequencerLeader? _leader;

    /// <summary>The node that has answered last.</summary>
    private NodeId? _answerer;
    private long _adoptAt;
    private long _handOverAt;

    /// <summary>Null unless this node leads shard 0.</summary>
    private SequencerLeader? Leader => _leader = worker.Find(GroupId.Controller) is not { Role: Role.Leader } group ? null
        : _leader?.Term == group.Term ? _leader : new SequencerLeader(worker, group, links);

    public void Ask(RevisionRequest request, bool isRepeated) => links.Send(Addressees(isRepeated), ControlKind.RevisionRequest, request.Write);

    public void AwaitUpdate(SequencerPosition known, bool isRepeated) => links.Send(Addressees(isRepeated), ControlKind.AwaitUpdate, known.Write);

    public void OnControl(long now, NodeId from, ControlKind kind, ref ByteReader reader)
    {
        switch (kind)
        {
            case ControlKind.RevisionRequest:
                Leader?.OnRequest(now, from, RevisionRequest.Read(ref reader));
                break;
            case ControlKind.AwaitUpdate:
                Leader?.OnAwaitUpdate(from, SequencerPosition.Read(ref reader));
                break;
            case ControlKind.RevisionAnswer:
                _answerer = from;
                routing.OnAnswer(now, RevisionAnswer.Read(ref reader));
                break;
            case ControlKind.WatermarkUpdate:
                routing.OnUpdate(now, WatermarkUpdate.Read(ref reader));
                break;
        }
    }

    public void OnTurn(long now)
    {
        if (_leader is not null) Leader?.Advance(now);
    }

    public void OnTick(long now)
    {
        if (state().IsAdopting && now >= _adoptAt) Adopt(now);
        if (now >= _handOverAt && routing.WaitedMicros(now) >= 4 * options.RoundMicros) HandOverIfAlone(now);
    }

    private IEnumerable<NodeId> Addressees(bool isRepeated)
    {
        NodeId? likely = worker.LeaderNodeOf(GroupId.Controller) ?? _answerer;
        if (likely is not { } node) return ControlLinks.Members(state());
        return isRepeated ? ControlLinks.Members(state()).Union([node]) : [node];
    }

    /// <summary>A shard's revision when it is first seen to take numbers is above all that it has counted by itself.</summary>
    private void Adopt(long now)
    {
        _adoptAt = now + (options.RoundMicros / 10);
        foreach (RaftGroup group in worker.Groups.Where(static group => group.IsSettledLeader).ToArray())
        {
            if (worker.MachineOf(group.Group) is not KvStateMachine shard) continue;
            if (shard.IsSequenced) links.Send(links.Controllers(state()), ControlKind.Adopted, writer => Write(writer, shard));
            else if (worker.FeatureLevelOf(shard.Group) is >= FeatureLevel.WithBudget and var level) worker.Propose(now, shard.Group, level, KvRequest.AdoptCommand, null);
        }

        static void Write(ByteWriter writer, KvStateMachine shard)
        {
            writer.U64(shard.Group.Value);
            writer.U64(shard.CommittedRevision);
        }
    }

    /// <summary>
    /// A majority of shard 0 is alive, so it should have a leader, and this node does not reach that. Another node may, and its shards would
    /// take writes again there.
    /// </summary>
    private void HandOverIfAlone(long now)
    {
        _handOverAt = now + (4 * options.RoundMicros);
        ShardRecord controller = state().Shards[GroupId.Controller];
        if (!routing.IsNeeded || controller.Voters.Count(voter => worker.IsAlive(now, voter.Node)) < controller.Members.Incoming.Majority) return;
        foreach (RaftGroup group in worker.Groups.Where(static group => group is { Role: Role.Leader, IsAsleep: false, Group.IsController: false }).ToArray())
            worker.TryTransfer(now, group.Group, default, Nobody.Instance);
    }
}
