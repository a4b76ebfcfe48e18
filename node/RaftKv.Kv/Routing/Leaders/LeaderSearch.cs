using RaftKv.Contracts;
using RaftKv.MultiRaft;
using RaftKv.MultiRaft.Ports;
using RaftKv.Raft;

namespace RaftKv.Kv;

/// <summary>
/// Decides which node to ask for a group that this node does not lead: the leader that the replica here knows; else the one that answers
/// have named; else any node that was ever reached, each in its turn.
/// </summary>
/// <remarks>Owned by <see cref="Router"/>; on the STEP thread.</remarks>
internal sealed class LeaderSearch(GroupWorker worker, IPeerLinks links, LiveMap map)
{
    private readonly Dictionary<GroupId, NodeId> _hints = [];

    /// <summary>Nodes to which a frame could not be sent since the last tick.</summary>
    private readonly HashSet<NodeId> _unreachable = [];
    private uint _nextProbe;

    /// <summary>Who leads a group, as far as answers have shown.</summary>
    public NodeId? HintOf(GroupId group) => _hints.TryGetValue(group, out NodeId hint) ? hint : null;

    /// <summary>Whether a replica here will go on hearing from the group's leader. One that is leaving counts as none.</summary>
    public bool HasReplica(GroupId group) => worker.Find(group) is { IsLeaving: false };

    /// <summary>Who leads a group, as far as the replica here knows.</summary>
    public NodeId? KnownLeaderOf(GroupId group) => HasReplica(group) ? worker.LeaderNodeOf(group) : null;

    /// <summary>The node to forward a call to, and its boot id; null: none can be reached now.</summary>
    /// <param name="hasWaitedLong">The call has waited for long: a replica here that still knows no leader may have been removed and not heard of
    /// it.</param>
    public (NodeId Node, ulong BootId)? NodeToAsk(KvCall call, bool hasWaitedLong)
    {
        // These follow a linearizable read, and the node that has answered that one is known to be well.
        bool followsRead = call is { Attempts: 1, Operation: KvOperation.Changes or KvOperation.EtcdList };
        NodeId? last = followsRead || call.Read.WasAnsweredTooOld ? HintOf(call.Group) : null;
        NodeId? node = call.IsStaleRead ? last ?? AnyOtherNode(call.Group, hasWaitedLong) : LeaderNodeOf(call.Group, hasWaitedLong);
        if (node is null && call.HasReadRevision) node = AnyOtherNode(call.Group, hasWaitedLong); // Another follower may have reached the mark.
        if (node is not { } asked || _unreachable.Contains(asked)) return null;
        ulong boot = links.BootIdOf(asked);
        return boot == 0 ? null : (asked, boot);
    }

    /// <summary>Whether the group has a leader, as far as is known here.</summary>
    public bool HasLeader(GroupId group) => worker.LeaderNodeOf(group) is not null || _hints.ContainsKey(group);

    public void OnTick() => _unreachable.Clear();

    /// <summary>Until the next tick nobody tries this node again. Another one may lead by then.</summary>
    public void OnUnreachable(GroupId group, NodeId node)
    {
        _unreachable.Add(node);
        Forget(group, node);
    }

    /// <summary>The node leads the group no more, or nothing is heard from it.</summary>
    public void Forget(GroupId group, NodeId node)
    {
        if (HintOf(group) == node) _hints.Remove(group);
    }

    /// <summary>A node that has given up its replicas may be removed next. A write that it is sent then would end unknown.</summary>
    public void ForgetFormerMembers()
    {
        foreach ((GroupId group, NodeId hint) in _hints)
            if (map.Current.ById(group.Value)?.ReplicaOn(hint.Value) is null) _hints.Remove(group);
    }

    /// <summary>Another node has said who leads the group; default: it does not know.</summary>
    public void OnHint(GroupId group, NodeId leader)
    {
        if (leader != default) _hints[group] = leader;
        else _hints.Remove(group);
    }

    /// <summary>Updates the hint from an answer to a forwarded call. Only a leader can serve most calls, so its answer is proof.</summary>
    public void OnAnswered(KvCall call, NodeId from, KvResponse answer)
    {
        ErrorCode? error = answer.Error;
        bool hasRun = error != ErrorCode.OutcomeUnknown && error != ErrorCode.Overloaded && error != ErrorCode.RightsChanged;
        if (call.IsTransfer) _hints.Remove(call.Group);
        else if (hasRun && call is { IsStaleRead: false, HasReadRevision: false }) OnHint(call.Group, from);
    }

    private NodeId? LeaderNodeOf(GroupId group, bool hasWaitedLong)
    {
        if (KnownLeaderOf(group) is { } known) return known;
        if (worker.Find(group) is { IsLeaving: false, Configuration.Members.IsEmpty: false } && !hasWaitedLong) return null;
        NodeId? hint = HintOf(group) ?? worker.LeaderNodeOf(group);
        return hint is { } likely && links.BootIdOf(likely) != 0 ? likely : AnyOtherNode(group, hasWaitedLong);
    }

    /// <summary>At first one of the members that the map names. Later any node: the map may be old, and they may all have moved.</summary>
    private NodeId? AnyOtherNode(GroupId group, bool hasWaitedLong)
    {
        ShardDescription? shard = hasWaitedLong || !map.HasController ? null : map.Current.ById(group.Value);
        NodeId[] members = [.. links.Nodes.Where(node => shard?.ReplicaOn(node.Value) is not null).Order()];
        NodeId[] others = members.Length > 0 ? members : [.. links.Nodes.Order()]; // A shard's only replica may just have left this node.
        for (int i = 0; i < others.Length; i++)
        {
            NodeId node = others[(int)(_nextProbe++ % (uint)others.Length)];
            if (links.BootIdOf(node) != 0) return node;
        }

        return null;
    }
}
