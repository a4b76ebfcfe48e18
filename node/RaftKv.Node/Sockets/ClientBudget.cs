namespace RaftKv.Node.Sockets;

/// <summary>Memory that the node holds for all clients together, and the rules by which slow clients lose theirs.</summary>
/// <remarks>
/// Each connection has a <see cref="BudgetShare"/>. While the node waits for a client, a <see cref="ClientWait"/> stands here, and a sweep
/// each second ends those that are overdue. Time is counted in sweeps, so a pause of the node is not held against its clients. Thread-safe.
/// </remarks>
/// <param name="sweepsItself">False: the owner calls <see cref="Sweep"/>.</param>
internal sealed class ClientBudget(long limit, bool sweepsItself = true)
{
    /// <summary>No wait lasts longer without progress.</summary>
    public const int MaxIdleSeconds = 600;

    /// <summary>For a slow connection that holds more than a quarter of the limit.</summary>
    public const int LargeShareSeconds = 30;

    /// <summary>For the largest slow connections, while all slow ones hold more than half of the limit.</summary>
    public const int ShortageSeconds = 2;

    /// <summary>A connection is slow if at its pace it would need longer than this for what it holds.</summary>
    private const int DrainSeconds = 30;

    private readonly Lock _lock = new();
    private readonly HashSet<ClientWait> _waits = [];
    private long _used;
    private long _ended;
    private bool _isSweeping;
    private Task _pause = Task.CompletedTask;

    public long Limit => limit;

    public long Used => Interlocked.Read(ref _used);

    /// <summary>How many waits were overdue.</summary>
    public long Ended => Interlocked.Read(ref _ended);

    /// <summary>A second has passed. Returns false if nothing waits.</summary>
    public bool Sweep()
    {
        ClientWait[] waits;
        lock (_lock)
        {
            waits = [.. _waits];
            if (waits.Length == 0) return _isSweeping = false;
        }

        long heldBySlow = 0;
        foreach (IGrouping<BudgetShare, ClientWait> own in waits.GroupBy(wait => wait.Share).OrderBy(own => own.Key.Held))
        {
            (BudgetShare share, long held) = (own.Key, own.Key.Held);
            share.SlowSeconds = share.TakeMoved() * DrainSeconds < held ? share.SlowSeconds + 1 : 0;
            if (share.SlowSeconds > 0) heldBySlow += held;
            int patience = heldBySlow > limit / 2 ? ShortageSeconds : held > limit / 4 ? LargeShareSeconds : int.MaxValue;
            foreach (ClientWait wait in own)
            {
                wait.OnSecond();
                bool isOverdue = wait.IdleSeconds > MaxIdleSeconds || Math.Min(wait.Seconds, share.SlowSeconds) > patience;
                if (isOverdue && wait.TryEnd()) OnEnded();
            }
        }

        return true;
    }

    /// <summary>Counts a request that was aborted because its client was too slow.</summary>
    public void OnEnded() => Interlocked.Increment(ref _ended);

    internal void Add(long amount) => Interlocked.Add(ref _used, amount);

    /// <summary>A moment until memory may be free. All that wait share one timer.</summary>
    internal Task PauseAsync() => _pause.IsCompleted ? _pause = Task.Delay(100) : _pause;

    internal void Enlist(ClientWait wait)
    {
        lock (_lock)
        {
            _waits.Add(wait);
            if (_isSweeping || !sweepsItself) return;
            _isSweeping = true;
        }

        ThreadPool.UnsafeQueueUserWorkItem(static budget => _ = budget.SweepWhileClientsWaitAsync(), this, preferLocal: false);
    }

    internal void Remove(ClientWait wait)
    {
        lock (_lock) _waits.Remove(wait);
    }

    private async Task SweepWhileClientsWaitAsync()
    {
        try
        {
            do await Task.Delay(TimeSpan.FromSeconds(1));
            while (Sweep());
        }
        catch (Exception fault)
        {
            Native.FatalError.Exit("SOCKETS", fault); // Otherwise slow clients would keep their memory for ever, and nobody would know.
        }
    }
}
