namespace RaftKv.Kv;

/// <summary>The counters of a node's <see cref="RevisionGate"/>, for metrics. STEP updates them, and any thread may read them.</summary>
public sealed class GateCounts
{
    /// <summary>
    /// A stalled gate keeps reporting <see cref="WaitedMicros"/> for this long after it last sent its request, so that a scrape sees it.
    /// </summary>
    internal const long ShownMicros = 30_000_000;

    /// <summary>The number of requests sent to the sequencer, not counting retransmissions.</summary>
    public long Requests { get; internal set; }

    /// <summary>The number of writes that have been given revisions.</summary>
    public long Writes { get; internal set; }

    /// <summary>The number of empty writes that were queued only to reach a watermark.</summary>
    public long Fills { get; internal set; }

    /// <summary>The time for which the request in flight had been waiting at the last tick.</summary>
    public long WaitedMicros { get; internal set; }
}
