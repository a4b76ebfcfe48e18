using RaftKv.Contracts;

namespace RaftKv.Kv;

/// <summary>
/// Makes each cross-shard transaction wait for the earlier ones on this node that write one of its keys. A shard then sees at most one
/// writer of a key from each node, however many clients contend for that key. A range has a queue too, which only
/// transactions on exactly the same range join.
/// </summary>
/// <remarks>The queues only reduce retries; the shards' locks provide isolation. Only the STEP thread may use this class.</remarks>
internal sealed class KeyQueues(PlanHost host)
{
    /// <summary>
    /// Maps a hash of each key to a signal from the last transaction that has queued to write that key. The signal completes when that
    /// transaction and all before it have finished, so the next transaction waits only for this signal.
    /// </summary>
    private readonly Dictionary<ulong, Pending> _tails = [];

    /// <summary>
    /// Queues a transaction, and returns true when its turn comes. Returns false if it is still waiting shortly before its deadline. Giving
    /// up early keeps the transactions in a long queue from locking their keys when they have no time left to commit.
    /// </summary>
    /// <param name="finished">The signal that releases the next transaction. The caller must complete it whatever the result.</param>
    public Pending<bool> AwaitTurnAsync(UsedRange[] uses, long deadlineMicros, Pending finished)
    {
        ILookup<ulong, KeyUse> keys = uses.ToLookup(static used => HashOf(used.Keys), static used => used.Use);
        Pending[] predecessors = [.. keys.Select(key => _tails.GetValueOrDefault(key.Key)).OfType<Pending>().Distinct()];
        ulong[] written = [.. keys.Where(static key => key.Any(static use => (use & KeyUse.Write) != 0)).Select(static key => key.Key)];
        long marginMicros = Math.Min((deadlineMicros - host.Now) / 4, host.Timeouts.CommitMarginMicros);
        Pending<bool> turn = predecessors.Length == 0 ? new() : host.TimeoutAt(deadlineMicros - marginMicros);
        _ = HoldPlaceAsync(predecessors, turn, finished, written);
        return turn;
    }

    private static ulong HashOf(EtcdRange keys) =>
        XxHash64.Hash(keys.Start.Span) + (keys.End is { } end ? 3 * XxHash64.Hash(end.Span) : 0);

    /// <summary>
    /// Holds a transaction's place in the queues until it and its predecessors have finished. A transaction that times out keeps its place;
    /// otherwise its successors would start while a predecessor is still running.
    /// </summary>
    private async Pending HoldPlaceAsync(Pending[] predecessors, Pending<bool> turn, Pending finished, ulong[] written)
    {
        Pending released = new();
        foreach (ulong key in written) _tails[key] = released;
        foreach (Pending predecessor in predecessors) await predecessor;

        // A finishing transaction resumes its successor synchronously, so a long queue of timed-out transactions would finish in one deep
        // recursion. Waiting for a timer with no delay lets the stack unwind between them.
        if (predecessors.Length > 0) await host.PauseAsync(0);
        turn.Complete(true);
        await finished;
        foreach (ulong key in written)
            if (_tails[key] == released) _tails.Remove(key);
        released.Complete();
    }
}
