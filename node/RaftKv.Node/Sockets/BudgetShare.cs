namespace RaftKv.Node.Sockets;

/// <summary>What one connection holds of a <see cref="ClientBudget"/>. Thread-safe.</summary>
internal sealed class BudgetShare(ClientBudget budget)
{
    private long _held;
    private long _moved;
    private long _movedAtSweep;

    public ClientBudget Budget => budget;

    public long Held => Interlocked.Read(ref _held);

    /// <summary>All bytes that the socket has moved so far.</summary>
    public long Moved => Volatile.Read(ref _moved);

    /// <summary><see cref="GiveBack"/> calls this action on the caller's thread, after it has released the bytes.</summary>
    public Action? OnGivenBack { get; set; }

    /// <summary>For how many sweeps in a row the connection was slow. Only the sweep uses it.</summary>
    internal int SlowSeconds { get; set; }

    /// <summary>False if too little is free; then nothing is taken.</summary>
    /// <remarks>
    /// The more a connection holds or asks for, the more must be free. So one connection gets about two thirds of the limit at most, and
    /// when the budget runs low, connections that hold little and ask for little are refused last. An idle node refuses nothing.
    /// </remarks>
    public bool TryTake(long amount)
    {
        long used = budget.Used;
        if (used > budget.Limit / 16 && Held / 2 + 2 * amount > budget.Limit - used) return false;
        Take(amount);
        return true;
    }

    /// <summary>A stream that cannot be refused awaits this before it writes more.</summary>
    /// <remarks>It waits where a read would be refused. But a connection that holds nothing goes on up to twice the limit.</remarks>
    public async ValueTask WhenAvailableAsync(CancellationToken cancel)
    {
        while (Held > 0 ? Held / 2 > budget.Limit - budget.Used : budget.Used / 2 >= budget.Limit)
            await budget.PauseAsync().WaitAsync(cancel);
    }

    /// <summary>For memory that is needed in any case.</summary>
    public void Take(long amount)
    {
        Interlocked.Add(ref _held, amount);
        budget.Add(amount);
    }

    public void GiveBack(long amount)
    {
        Take(-amount);
        OnGivenBack?.Invoke();
    }

    /// <summary>The socket has moved so many bytes. Only the connection's loop calls this. Hot path.</summary>
    public void OnMoved(int bytes) => Volatile.Write(ref _moved, _moved + bytes);

    /// <summary>The node begins to wait for the client, and holds <paramref name="bytes"/> more meanwhile.</summary>
    /// <param name="abort">Ends the request or the connection when the wait is overdue. It runs on any thread, and never after the
    /// wait was disposed of.</param>
    public ClientWait BeginWait(long bytes, Action abort)
    {
        ClientWait wait = new(this, abort) { Bytes = bytes };
        budget.Enlist(wait);
        return wait;
    }

    /// <summary>The bytes that have moved since the last call.</summary>
    internal long TakeMoved()
    {
        long before = _movedAtSweep;
        _movedAtSweep = Volatile.Read(ref _moved);
        return _movedAtSweep - before;
    }
}
