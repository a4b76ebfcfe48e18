namespace RaftKv.Kv;

/// <summary>The counters of a node's <see cref="RevisionGate"/>, for metrics. STEP updates them, and any thread may read them.</summary>
public sealed class GateCounts
{
    /// <summary>
    /// How long <see cref="WaitedMicros"/> is still reported after the node has stopped resending an unanswered request to the sequencer.
    /// This gives a metrics scrape time to see the outage.
    /// </summary>
    internal const long ShownMicros = 30_000_000;

    /// <summary>The number of requests sent to the sequencer, not counting retransmissions.</summary>
    public long Requests { get; internal set; }

    /// <summary>The number of writes that have been given revisions.</summary>
    public long Writes { get; internal set; }

    /// <summary>
    /// The number of empty writes queued to unblock reads that waited for a revision that was reserved but never written.
    /// </summary>
    public long Fills { get; internal set; }

    /// <summary>How long this node had been waiting for the sequencer's answer at the last tick.</summary>
    public long WaitedMicros { get; internal set; }
}
