using RaftKv.Raft;

namespace RaftKv.Kv;

/// <summary>
/// Limits what the streams of one user or connection keep reserved while they send. The pool cannot do that, because streams of several
/// owners share the reservation of a read.
/// </summary>
/// <param name="poolBytes">What watches may take of the pool.</param>
internal sealed class OwnerShare(long poolBytes)
{
    private readonly Dictionary<HeldEvents, int> _senders = [];

    public long Bytes { get; set; }

    /// <summary>
    /// What resumed streams are about to take. It holds back only the waiters. If it also held back a stream that has read its events
    /// again, the streams could park each other forever.
    /// </summary>
    public long PromisedBytes { get; set; }

    /// <summary>The streams that wait for the owner's other streams, in order of arrival.</summary>
    public LinkedList<ParkedWatchers> Waiters { get; } = [];

    /// <summary>An owner gets a quarter of the pool, or one large revision and a sixteenth for its other events.</summary>
    public bool Admits(long bytes, bool isWaiter = false)
    {
#if MUTANTS
        if (Raft.Mutants.On(Raft.Mutant.OneOwnersWatchersTakeThePool)) return true;
#endif
        long total = Bytes + bytes + (isWaiter ? PromisedBytes : 0);
        if (total <= poolBytes / 4) return true;
        long largest = bytes;
        foreach (HeldEvents events in _senders.Keys) largest = Math.Max(largest, events.Bytes);
        return total - largest <= poolBytes / 16;
    }

    /// <summary>Events count once, however many of the owner's streams send them.</summary>
    public long CostOf(HeldEvents? events) => events is null || _senders.ContainsKey(events) ? 0 : events.Bytes;

    public void Retain(HeldEvents events)
    {
        Bytes += CostOf(events);
        _senders[events] = _senders.GetValueOrDefault(events) + 1;
        events.Retain();
    }

    public void Release(HeldEvents events)
    {
        if (--_senders[events] == 0) _senders.Remove(events);
        Bytes -= CostOf(events);
        events.Release();
#if MUTANTS
        if (Mutants.On(Mutant.SentEventsReleasedTwice)) events.Release();
#endif
    }

    public void ServeWaiters()
    {
        while (Waiters.First?.Value is { } first && Admits(first.ShareBytes, isWaiter: true))
        {
            Waiters.RemoveFirst();
            first.OnAdmitted(this);
        }
    }

    /// <param name="streams">All streams of the owner.</param>
    public void CheckInvariants(SendBudget[] streams)
    {
        Dictionary<HeldEvents, int> senders = new(streams.SelectMany(static stream => stream.Shared).CountBy(static events => events));
        Invariant.Holds(senders.Count == _senders.Count);
        Invariant.Holds(senders.All(sent => _senders.GetValueOrDefault(sent.Key) == sent.Value));
        Invariant.Holds(Bytes == streams.Sum(static stream => stream.ReservedBytes) + senders.Keys.Sum(static events => events.Bytes));
        Invariant.Holds(PromisedBytes == streams.Sum(static stream => stream.PromisedBytes));
        Invariant.Holds(Waiters.Count == 0 || Bytes + PromisedBytes > 0);
    }
}
