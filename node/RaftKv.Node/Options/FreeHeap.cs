namespace RaftKv.Node.Options;

/// <summary>
/// Measures the unused heap for the <see cref="Kv.MemoryLender"/>, which lets a call borrow memory beyond its usual limit. The lender calls
/// this class under its lock.
/// </summary>
/// <remarks>
/// Garbage counts as used until it is collected. A small heap is collected before a loan is refused. That would pause a larger node for too
/// long, so its heap is collected in the background, for the client's next attempt.
/// </remarks>
internal sealed class FreeHeap(ResourcePlan plan, IManagedHeap heap, TimeProvider time)
{
    private const int BackgroundIntervalMillis = 10_000;

    /// <summary>Each collection adds a rest of this many times its length, so that loans pause the node for a tenth of the time.</summary>
    private const int RestFactor = 9;

    /// <summary>
    /// While collections free enough, this much rest may be put off. One collection on a busy CPU would otherwise cause a rest in which a
    /// client's next call is refused for the garbage of its last one.
    /// </summary>
    private const int MaxDeferredRestMillis = 5_000;

    /// <summary>
    /// The lower of the planned heap size and the heap's own limit. The latter is higher if the process has only a soft memory limit. If
    /// the plan has no heap size, it is taken to be three quarters of the node's memory, or else of the machine's.
    /// </summary>
    private readonly long _limit = Math.Min(plan.Memory.HeapBytes ?? ((plan.MemoryBytes ?? plan.MachineBytes) / 4 * 3), heap.LimitBytes);
    private long _restEndMillis;
    private bool _mayDeferRest;

    private long FreeBytes => _limit - heap.UsedBytes;

    private long NowMillis => (long)time.GetElapsedTime(startingTimestamp: 0).TotalMilliseconds;

    /// <summary>Returns whether this many bytes of the heap are unused. It may collect garbage first.</summary>
    public bool Has(long bytes)
    {
        if (FreeBytes >= bytes)
            return true;
        long start = NowMillis;
        if (start < _restEndMillis - (_mayDeferRest ? MaxDeferredRestMillis : 0))
            return false;

        // LoadBytes is the least memory in which a node is tested under load. A node without a memory size (null) is not small.
        bool isSmall = plan.MemoryBytes <= ResourcePlan.LoadBytes;
        heap.Collect(blocking: isSmall);
        long pauseMillis = NowMillis - start;
        long restMillis = (RestFactor * pauseMillis) + (isSmall ? 0 : BackgroundIntervalMillis);
        _restEndMillis = Math.Max(_restEndMillis, start) + pauseMillis + restMillis;
        bool hasBytes = FreeBytes >= bytes;
        _mayDeferRest = isSmall && hasBytes;
        return hasBytes;
    }
}
