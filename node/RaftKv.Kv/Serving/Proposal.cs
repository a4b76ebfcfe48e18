using RaftKv.MultiRaft;
using RaftKv.Raft;

namespace RaftKv.Kv;

/// <summary>Says where a replica on this node has appended a write. The default value means that none has.</summary>
internal readonly record struct Proposal(GroupId Group, ReplicaId Replica, LogIndex Index)
{
    /// <summary>
    /// Tells whether this node will never learn the outcome of a write that has none yet, because the replica was removed, has stopped, or
    /// has installed a snapshot past the entry. Only STEP may call this.
    /// </summary>
    public bool IsLost(GroupWorker worker) =>
        Index != LogIndex.Zero && (worker.Find(Group) is not { } here || here.Replica != Replica || here.Applied >= Index);
}
