using RaftKv.MultiRaft.Ports;

namespace RaftKv.MultiRaft;

/// <summary>
/// A bounded queue with many producers and one consumer. The consumer takes all waiting items at once, so items that arrive while it is
/// busy are handled together. The bound applies only to new work. Completions, which report the result of earlier work, are always
/// accepted. Otherwise two threads with full queues could wait for each other.
/// </summary>
/// <param name="smallItemBytes">
/// Items up to this size may exceed <paramref name="maxBytes"/> by an eighth, so that a few large items cannot keep them out.
/// </param>
internal sealed class WorkQueue<T>(int maxItems, long maxBytes, int smallItemBytes = 0)
{
    private readonly Lock _lock = new();
    private List<T> _waiting = [];
    private List<T> _taken = [];
    private long _bytes;

    /// <summary>The bytes of the small items that were accepted while the queue was full.</summary>
    private long _extraBytes;

    /// <summary>
    /// Wakes the consumer. It is called for every item, because the producer of an earlier item may have deferred its wake-up. It is called
    /// outside the lock, because the woken consumer needs that lock first. Set it once, before the first item.
    /// </summary>
    public Action OnWork { get; set; } = static () => { };

    public bool IsFull
    {
        get
        {
            lock (_lock)
                return _waiting.Count >= maxItems || _bytes >= maxBytes;
        }
    }

    public bool HasWork
    {
        get
        {
            lock (_lock)
                return _waiting.Count > 0;
        }
    }

    public QueueDepth Depth
    {
        get
        {
            lock (_lock)
                return new QueueDepth(_waiting.Count, _bytes);
        }
    }

    /// <summary>
    /// Adds new work unless the queue is full. Pass 0 bytes for work whose memory is limited elsewhere. Only the limit on items then
    /// applies.
    /// </summary>
    public bool TryAdd(T item, long bytes)
    {
        lock (_lock)
        {
            if (_waiting.Count >= maxItems || !TryFindRoom(bytes))
                return false;
            Add(item, bytes);
        }

        OnWork();
        return true;
    }

    /// <summary>Adds what must not be refused: a completion, or work that was admitted before.</summary>
    public void AddAlways(T item, long bytes = 0)
    {
        lock (_lock)
            Add(item, bytes);
        OnWork();
    }

    /// <summary>Takes all waiting items, in order. The list is valid until the next call. Only the consumer may call this.</summary>
    public List<T> TakeAll()
    {
        lock (_lock)
        {
            _taken.Clear();
            (_taken, _waiting) = (_waiting, _taken);
            _bytes = 0;
            _extraBytes = 0;
            return _taken;
        }
    }

    private bool TryFindRoom(long bytes)
    {
        if (bytes == 0 || _bytes < maxBytes)
            return true;
        if (bytes > smallItemBytes || _extraBytes >= maxBytes / 8)
            return false;
        _extraBytes += bytes;
        return true;
    }

    private void Add(T item, long bytes)
    {
        _waiting.Add(item);
        _bytes += bytes;
    }
}
