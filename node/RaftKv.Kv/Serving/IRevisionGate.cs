using RaftKv.Raft;

namespace RaftKv.Kv;

/// <summary>Gives a replica what it needs from the cluster's sequence of revisions. Only the STEP thread may use it.</summary>
internal interface IRevisionGate
{
    /// <summary>
    /// Holds a write, and resumes it once it has its <paramref name="count"/> revisions. Returns false instead if the sequencer has
    /// stopped answering.
    /// </summary>
    bool TryHold(Attempt write, uint count);

    /// <summary>Helps a replica to reach the watermark that a read is waiting for.</summary>
    void Require(long now, RaftGroup replica, KvStateMachine shard, ulong watermark);
}
