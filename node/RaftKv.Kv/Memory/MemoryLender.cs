namespace RaftKv.Kv;

/// <summary>
/// Lends memory to holders that have outgrown their part of the node's plan and cannot wait in a queue, such as open streams. It never
/// lends what applying entries needs. It is pure but for its lock, and any thread may use it.
/// </summary>
/// <remarks>Loans come from the <see cref="LoanSources"/> in their order, and any repayment goes to the last source first.</remarks>
public sealed class MemoryLender
{
    /// <summary>The caches shrink in steps of this fraction, and keep the last step.</summary>
    private const int CacheSteps = 8;

    private readonly Lock _lock = new();
    private readonly RequestPool _pool;
    private readonly SpareMemory _spare;
    private long _fromCaches, _fromPool, _fromHeap;

    internal MemoryLender(RequestPool pool, SpareMemory spare) => (_pool, _spare) = (pool, spare);

    /// <summary>Runs on any thread after the result of <see cref="Shrink"/> has changed. It must not block.</summary>
    public Action? OnCachesChanged { get; set; }

    public long LentBytes
    {
        get { lock (_lock) return _fromCaches + _fromPool + _fromHeap; }
    }

    private long StepBytes => _spare.CacheBytes / CacheSteps;

    private long LentSteps => StepBytes == 0 ? 0 : (Volatile.Read(ref _fromCaches) + StepBytes - 1) / StepBytes;

    /// <summary>Makes a loan that holds nothing yet.</summary>
    public MemoryLoan Open(LoanSources sources = LoanSources.All) => new(this, sources);

    /// <summary>Returns what a cache of this full size may take now.</summary>
    public long Shrink(long cacheBytes) => cacheBytes * (CacheSteps - LentSteps) / CacheSteps;

    internal bool TryLend(long bytes, LoanSources sources)
    {
        (long pool, bool isLent, bool haveCachesChanged) = (0, false, false);
        lock (_lock)
        {
            long caches = sources.HasFlag(LoanSources.Caches) ? Math.Min(bytes, ((CacheSteps - 1) * StepBytes) - _fromCaches) : 0;
            if (bytes > caches && sources.HasFlag(LoanSources.Pool)) pool = _pool.Lend(bytes - caches);
            long heap = bytes - caches - pool;
            if (heap == 0 || (sources.HasFlag(LoanSources.IdleHeap) && HasIdleHeap(bytes)))
                (isLent, haveCachesChanged) = (true, Add(caches, pool, heap));
        }

        Settle(isLent ? 0 : pool, haveCachesChanged);
        return isLent;
    }

    internal void Repay(long bytes)
    {
        long pool;
        bool haveCachesChanged;
        lock (_lock)
        {
            long heap = Math.Min(bytes, _fromHeap);
            pool = Math.Min(bytes - heap, _fromPool);
            haveCachesChanged = Add(heap + pool - bytes, -pool, -heap);
        }

        Settle(pool, haveCachesChanged);
    }

    /// <summary>The pool's free bytes are not idle, because calls may take them at any moment.</summary>
    private bool HasIdleHeap(long bytes) => _spare.MeasureFreeHeap?.Invoke() - Math.Max(0, _pool.CapacityBytes - _pool.UsedBytes) >= bytes;

    /// <summary>Returns whether the caches must be resized.</summary>
    private bool Add(long caches, long pool, long heap)
    {
        long before = LentSteps;
        (_fromCaches, _fromPool, _fromHeap) = (_fromCaches + caches, _fromPool + pool, _fromHeap + heap);
        return LentSteps != before;
    }

    /// <summary>Both steps run callbacks, so they stay outside the lock.</summary>
    private void Settle(long backToPool, bool haveCachesChanged)
    {
        _pool.TakeBack(backToPool);
        if (haveCachesChanged) OnCachesChanged?.Invoke();
    }
}

/// <summary>The memory outside the <see cref="RequestPool"/> that a node can lend.</summary>
/// <param name="CacheBytes">The full size of the caches that can shrink.</param>
/// <param name="MeasureFreeHeap">Returns how much of the heap is unused now, less what applying entries may need.</param>
public readonly record struct SpareMemory(long CacheBytes, Func<long>? MeasureFreeHeap = null);
