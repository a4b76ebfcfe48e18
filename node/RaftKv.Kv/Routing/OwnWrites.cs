using System.Runtime.InteropServices;
using RaftKv.Contracts;
using RaftKv.MultiRaft;
using RaftKv.Raft;

namespace RaftKv.Kv;

/// <summary>Makes the stale reads at this node see the writes that this node has acknowledged.</summary>
/// <remarks>Owned by <see cref="Router"/>, on the STEP thread. Hot path.</remarks>
internal sealed class OwnWrites(GroupWorker worker, LeaderSearch leaders)
{
    private readonly Dictionary<GroupId, AcknowledgedWrite> _newest = [];

    /// <summary>Whether the replica that has answered a stale read lacks a write that the read must see.</summary>
    public static bool IsTooOld(KvCall call, KvResponse answer) => answer.Index != LogIndex.Zero && answer.Index < call.Read.MinIndex;

    /// <summary>Where the writes of a shard are noted.</summary>
    public AcknowledgedWrite Of(GroupId group) => CollectionsMarshal.GetValueRefOrAddDefault(_newest, group, out _) ??= new();

    /// <summary>
    /// Makes a stale read wait for the newest write that this node has acknowledged. That needs no other node if the entry is in the log
    /// here. False: the replica here lacks it, or has not applied it in time.
    /// </summary>
    public bool TryCatchUp(KvCall call, LocalAttempt attempt)
    {
#if MUTANTS
        if (Mutants.On(Mutant.StaleReadMissesOwnWrite)) return true;
#endif
        var (index, term) = _newest.TryGetValue(call.Group, out AcknowledgedWrite? newest) ? newest.Position : default;
        call.Read.MinIndex = attempt.MinIndex = index;
        if (worker.Find(call.Group) is not { } here || here.Applied >= index) return true;
        if (call.Read.HasTriedFollower || worker.IsDiskStalled) return false;
        return call.Read.HasTriedFollower = worker.TryLearnCommit(call.Group, index, term);
    }

    /// <summary>
    /// After an answer that <see cref="IsTooOld"/>. True the first time: the node that answered the write may be asked at once. After that
    /// the read waits for the next tick, and the node that was too old is no longer taken for the leader.
    /// </summary>
    public bool TryAskAgain(KvCall call, NodeId tooOld)
    {
        if (!call.Read.WasAnsweredTooOld) return call.Read.WasAnsweredTooOld = true;
        leaders.Forget(call.Group, tooOld);
        return false;
    }

    public void ForgetShardsOutside(ShardMap map)
    {
        foreach (GroupId group in _newest.Keys)
            if (map.ById(group.Value) is null) _newest.Remove(group);
    }
}
