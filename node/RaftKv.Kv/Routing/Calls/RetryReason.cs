namespace RaftKv.Kv;

/// <summary>Says why a call is in <see cref="CallState.WaitingToRetry"/>.</summary>
internal enum RetryReason : byte
{
    /// <summary>The cluster does not accept clients yet after a restore or a recovery.</summary>
    Reopening,

    /// <summary>This node knows no node to ask, or the node that it asked does not lead the shard.</summary>
    NoLeader,

    /// <summary>The connection to the chosen node is down.</summary>
    LinkDown,

    /// <summary>The chosen node, or the connection to it, has no capacity for the call.</summary>
    PeerFull,

    /// <summary>This node has no memory for the read's answer. The retry waits for the call's turn in the pool's queue.</summary>
    NoMemory,

    /// <summary>The local leader is transferring its leadership, and takes no writes.</summary>
    LeadershipTransfer,

    /// <summary>The leader's inbox is full, or too much of its log is uncommitted.</summary>
    LeaderBusy,

    /// <summary>The local replica has dropped the read, for example after a leader change.</summary>
    ReadDropped,

    /// <summary>The replica that answered a stale read lacks a merge, or a write that this node has acknowledged.</summary>
    ReplicaLags,

    /// <summary>A cross-shard transaction has locked one of the keys.</summary>
    Locked,

    /// <summary>A merge has sealed the shard, or is throttling its writes.</summary>
    Merging,

    /// <summary>The shard had already passed the revision that was reserved for the write.</summary>
    LateRevision,

    /// <summary>The sequencer has not answered the shard's leader.</summary>
    NoSequencer,
}
