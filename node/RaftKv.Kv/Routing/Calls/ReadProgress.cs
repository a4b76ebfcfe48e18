using RaftKv.Raft;

namespace RaftKv.Kv;

/// <summary>Remembers what a read has tried and learned, so that its next attempt goes to a better replica or revision.</summary>
internal struct ReadProgress
{
    /// <summary>The cluster revision at which the read is served, or zero if it has none.</summary>
    public ulong Revision { get; set; }

    /// <summary>The log index that a stale read must see, because this node has acknowledged a write at that index.</summary>
    public LogIndex MinIndex { get; set; }

    /// <summary>
    /// Whether another node has answered this stale read from a replica that had not yet applied <see cref="MinIndex"/>. The router
    /// discards such an answer, and prefers the shard's leader for the retry.
    /// </summary>
    public bool WasAnsweredTooOld { get; set; }

    /// <summary>
    /// Whether the read has been tried on this node's follower replica. It is tried there once; a retry goes to another node.
    /// </summary>
    public bool HasTriedFollower { get; set; }

    /// <summary>
    /// Whether the read has had to wait for the local replica to catch up or for a cross-shard transaction to finish. A replica forgets
    /// such waiting reads when it installs a snapshot, so the read must be retried after a timeout. The APPLY thread sets this flag.
    /// </summary>
    public bool HasWaitedInReplica { get; set; }

    /// <summary>
    /// Whether the read must be retried with a read revision from the sequencer, for example because it asked for a revision that its shard
    /// has not reached.
    /// </summary>
    public bool IsRevisionRequired { get; private set; }

    /// <summary>
    /// Whether the sequencer has answered this read's request for a read revision. <see cref="Revision"/> can still be zero afterwards, if
    /// some shard has not yet switched from its own revision counter to the sequencer.
    /// </summary>
    public bool HasSequencerAnswered { get; private set; }

    /// <summary>Whether a serializable read proceeds without a read revision, usually because waiting would take too long.</summary>
    public bool HasDroppedRevision { get; private set; }

    public void RequireRevision()
    {
        IsRevisionRequired = true;
        HasTriedFollower = false;
    }

    public void OnSequencerAnswered(ulong newest)
    {
        if (Revision == 0) Revision = newest;
        HasSequencerAnswered = true;
    }

    public void DropRevision()
    {
        Revision = 0;
        HasDroppedRevision = true;
        HasSequencerAnswered = false;
        HasTriedFollower = false;
        HasWaitedInReplica = false;
    }
}
