using RaftKv.Kv;
using RaftKv.MultiRaft;
using RaftKv.MultiRaft.Wire;

namespace RaftKv.Controller;

/// <summary>
/// Runs on every node, and carries messages between the node's router and the sequencer. It hosts the sequencer while this node leads the
/// controller. When the cluster switches from per-shard revision counters to the sequencer, it switches the shards that this node leads.
/// Only STEP uses it.
/// </summary>
internal sealed class SequenceAgent(
    AgentOptions options, GroupWorker worker, SequenceRouting routing, ControlLinks links, Func<ClusterState> state) : ISequencerLink
{
    private SequencerLeader? _leader;

    /// <summary>
    /// The node that last answered as the sequencer. Requests go there if no local replica knows the controller's leader.
    /// </summary>
    private NodeId? _answerer;
    private long _adoptAt;
    private long _transferAt;

    /// <summary>The sequencer of the current term, or null if this node does not lead the controller.</summary>
    private SequencerLeader? Leader => _leader = worker.Find(GroupId.Controller) is not { Role: Role.Leader } group ? null
        : _leader?.Term == group.Term ? _leader : new SequencerLeader(worker, group, links);

    public void Ask(RevisionRequest request, bool isRepeated) =>
        links.Send(Addressees(isRepeated), ControlKind.RevisionRequest, request.Write);

    public void AwaitUpdate(SequencerPosition known, bool isRepeated) =>
        links.Send(Addressees(isRepeated), ControlKind.AwaitUpdate, known.Write);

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
        if (now >= _transferAt && routing.WaitedMicros(now) >= 4 * options.RoundMicros) TransferIfCutOff(now);
    }

    private IEnumerable<NodeId> Addressees(bool isRepeated)
    {
        NodeId? likely = worker.LeaderNodeOf(GroupId.Controller) ?? _answerer;
        if (likely is not { } node) return ControlLinks.Members(state());
        return isRepeated ? ControlLinks.Members(state()).Union([node]) : [node];
    }

    /// <summary>
    /// Proposes, in each shard that this node leads, the log entry that switches the shard from its own revision counter to the sequencer.
    /// For shards that have switched, it reports their revision to the controller, so that the sequencer can start above all of them.
    /// </summary>
    private void Adopt(long now)
    {
        _adoptAt = now + (options.RoundMicros / 10);
        foreach (RaftGroup group in worker.Groups.Where(static group => group.IsSettledLeader).ToArray())
        {
            if (worker.MachineOf(group.Group) is not KvStateMachine shard) continue;
            if (shard.IsSequenced)
                links.Send(links.Controllers(state()), ControlKind.Adopted, writer => Write(writer, shard));
            else if (worker.FeatureLevelOf(shard.Group) is >= FeatureLevel.WithBudget and var level)
                worker.Propose(now, shard.Group, level, KvRequest.AdoptCommand, null);
        }

        static void Write(ByteWriter writer, KvStateMachine shard)
        {
            writer.U64(shard.Group.Value);
            writer.U64(shard.CommittedRevision);
        }
    }

    /// <summary>
    /// Transfers the leadership of this node's shards to other nodes when the sequencer has stopped answering this node, because a leader
    /// cannot write without revisions. The transfer helps only if another node can reach a sequencer, so it is skipped unless a quorum of
    /// the controller is alive.
    /// </summary>
    private void TransferIfCutOff(long now)
    {
        _transferAt = now + (4 * options.RoundMicros);
        ShardRecord controller = state().Shards[GroupId.Controller];
        int alive = controller.Voters.Count(voter => worker.IsAlive(now, voter.Node));
        if (!routing.IsNeeded || alive < controller.Members.Incoming.Majority) return;
        RaftGroup[] led =
            [.. worker.Groups.Where(static group => group is { Role: Role.Leader, IsAsleep: false, Group.IsController: false })];
        foreach (RaftGroup group in led) worker.TryTransfer(now, group.Group, default, Nobody.Instance);
    }
}
