using RaftKv.Raft;

namespace RaftKv.Kv;

/// <summary>Remembers what a read has tried and learned, so that its next attempt goes to a better replica or revision.</summary>
internal struct ReadProgress
{
    /// <summary>The cluster revision at which the read is served, or zero if it has none.</summary>
    public ulong Revision { get; set; }

    /// <summary>The log index that a stale read must see, because this node has acknowledged a write at that index.</summary>
    public LogIndex MinIndex { get; set; }

    /// <summary>Whether another node has answered from a state older than <see cref="MinIndex"/>.</summary>
    public bool WasAnsweredTooOld { get; set; }

    /// <summary>Whether the local follower has had its one attempt. The next attempt then goes to another node.</summary>
    public bool HasTriedFollower { get; set; }

    /// <summary>
    /// Whether the read has had to wait inside the local state machine. A state machine loses its waiting reads when it is replaced, so
    /// such a read must be retried after a timeout. The APPLY thread sets this flag.
    /// </summary>
    public bool HasWaitedInReplica { get; set; }

    /// <summary>Whether an answer has shown that the read must be repeated at a read revision.</summary>
    public bool IsRevisionRequired { get; private set; }

    /// <summary>Whether the sequencer has answered. Its answer has no revision while some shard has yet to adopt the sequence.</summary>
    public bool HasSequencerAnswered { get; private set; }

    /// <summary>Whether a serializable read has given up on its optional read revision.</summary>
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
