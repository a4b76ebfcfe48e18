using RaftKv.Kv;

namespace RaftKv.Controller;

/// <content>What the cluster's state forbids the replicas of this node.</content>
public sealed partial class ClusterAgent
{
    /// <summary>So long a child waits for its parent here to reach the split, before it is fetched from its leader.</summary>
    private const int ParentPatienceRounds = 3;

    private readonly Dictionary<GroupId, long> _firstCalledAt = [];

    public bool HasRemoved(NodeId node) => _state.Nodes.GetValueOrDefault(node) is { State: NodeState.Removed };

    /// <inheritdoc/>
    /// <remarks>
    /// A disk that has joined under an old name has no tombstones. The state it was admitted with stands in for them: a leader that
    /// missed the removal must not bring a replica to life again that has voted on the old disk.
    /// A candidate may make a member too. The child of a split may otherwise have too few replicas to elect its first leader.
    /// </remarks>
    public bool MayCreate(long now, GroupId group, ReplicaId replica, bool isOfLeader)
    {
#if MUTANTS
        if (Mutants.On(Mutant.RemovedReplicaRevivedOnNewDisk) && _options.Initial is null) return true;
#endif
        if (_state.Expected(group) is not { } shard || shard.Members.HasRemoved(replica)) return false;
        if (group.IsController) return isOfLeader;
        if (!isOfLeader && !shard.Members.Contains(replica)) return false;

        bool hasParentHere = _worker.Machines.OfType<KvStateMachine>().Any(machine => machine.Members.Range.Overlaps(shard.Range));
        if (!hasParentHere) return true;
        _firstCalledAt.TryAdd(group, now);
        return now - _firstCalledAt[group] >= ParentPatienceRounds * _options.RoundMicros;
    }

    /// <inheritdoc/>
    /// <remarks>
    /// A snapshot from behind a split lacks the child's keys. Until a majority of the child has them, the store and log here may be one
    /// of the copies that their acknowledgement counted on.
    /// </remarks>
    public bool MayInstall(GroupId group, ulong epochVersion)
    {
        if (_worker.MembersOf(group) is not { } here || epochVersion <= here.Epoch.Version) return true;
        if (_state.Expected(group)?.Epoch.Version >= epochVersion) return true;
        return _state.OpenOn(group) is { Kind: OperationKind.Split } split
            && split.Epoch.Version + 1 == epochVersion
            && _worker.MembersOf(split.Child) is not null;
    }
}
