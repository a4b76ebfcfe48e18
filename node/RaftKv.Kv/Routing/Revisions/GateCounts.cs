namespace RaftKv.Kv;

/// <summary>The counters of a node's <see cref="RevisionGate"/>, for metrics. STEP updates them, and any thread may read them.</summary>
public sealed class GateCounts
{
    /// <summary>
    /// How long <see cref="WaitedMicros"/> keeps reporting an unanswered request to the sequencer after the request was last sent. A node
    /// stops resending once no call needs the answer, and this delay gives a metrics scrape time to see the outage.
    /// </summary>
    internal const long ShownMicros = 30_000_000;

    /// <summary>The number of requests sent to the sequencer, not counting retransmissions.</summary>
    public long Requests { get; internal set; }

    /// <summary>The number of writes that have been given revisions.</summary>
    public long Writes { get; internal set; }

    /// <summary>
    /// The number of no-op writes that this node has queued as a leader. If a write is lost after its revision was reserved, reads would
    /// wait for that revision forever, so the leader appends a no-op to move the shard past it.
    /// </summary>
    public long Fills { get; internal set; }

    /// <summary>How long this node had been waiting for the sequencer's answer at the last tick.</summary>
    public long WaitedMicros { get; internal set; }
}
