using RaftKv.MultiRaft;
using RaftKv.Raft;

namespace RaftKv.Kv;

/// <summary>Where a replica of this node has appended a write; default if none has.</summary>
internal readonly record struct Proposal(GroupId Group, ReplicaId Replica, LogIndex Index)
{
    /// <summary>
    /// For a write that has no outcome yet: this node will never learn it. The replica was removed or has stopped, or a snapshot has taken
    /// it past the entry. On the STEP thread.
    /// </summary>
    public bool IsLost(GroupWorker worker) =>
        Index != LogIndex.Zero && (worker.Find(Group) is not { } here || here.Replica != Replica || here.Applied >= Index);
}
