namespace RaftKv.Kv;

/// <summary>
/// Limits the cross-shard reads that this node runs at once. A running read has a call open in every shard. Thousands of them outlive each
/// garbage collection and halve the node's speed, whereas a waiting read costs almost nothing. Users take turns.
/// </summary>
/// <remarks>
/// A read stops counting after 100 ms, so that reads that wait for a lock, a dead shard or a slow network do not hold up the others. Only
/// the STEP thread may use this class.
/// </remarks>
internal sealed class ReadAdmission(PlanHost host)
{
    public const int MaxRunning = 128;
    private const long CountedMicros = 100_000;

    /// <summary>The reads that count, with the times at which they started.</summary>
    private readonly Dictionary<KvCall, long> _running = [];
    private readonly FairQueue<(KvCall Call, Pending<bool> MayStart)> _waiting = new();

    public bool HasWaiting => _waiting.Count > 0;

    /// <summary>Takes a free place if there is one. The read must call <see cref="Leave"/> when it ends.</summary>
    public bool TryEnter(KvCall read)
    {
#if MUTANTS
        if (Raft.Mutants.On(Raft.Mutant.ReadsStartUnadmitted)) return true;
#endif
        return _running.Count < MaxRunning && _running.TryAdd(read, host.Now);
    }

    /// <summary>Waits for a place. The result is false if the read was cancelled, or its deadline passed, before it got one.</summary>
    public Pending<bool> WaitAsync(KvCall read)
    {
        Pending<bool> mayStart = new();
        _waiting.Enqueue(read.UserId, (read, mayStart));
        return mayStart;
    }

    public void Leave(KvCall read)
    {
        if (_running.Remove(read)) StartWaiting();
    }

    public void OnTick()
    {
        foreach ((KvCall read, long startedAt) in _running)
            if (host.Now - startedAt >= CountedMicros) _running.Remove(read);
        if (!HasWaiting) return;
        foreach (var (_, mayStart) in _waiting.TakeAll(waiter => HasGivenUp(waiter.Call))) mayStart.Complete(false);
        StartWaiting();
    }

    private void StartWaiting()
    {
        while (_running.Count < MaxRunning && _waiting.TryDequeue(out var next))
            next.MayStart.Complete(!HasGivenUp(next.Call) && TryEnter(next.Call));
    }

    private bool HasGivenUp(KvCall read) => read.IsCompleted || host.Now >= read.DeadlineMicros;
}
