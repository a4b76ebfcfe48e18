using RaftKv.MultiRaft.Ports;

namespace RaftKv.MultiRaft;

/// <summary>
/// A bounded queue with many producers and one consumer. The consumer takes all waiting items at once, so items that arrive while it is
/// busy are handled together. The bound applies only to new work. Completions, which report the result of earlier work, are always
/// accepted. Otherwise two threads with full queues could wait for each other.
/// </summary>
/// <param name="smallItemBytes">
/// Items up to this size are accepted beyond <paramref name="maxBytes"/> until they have an eighth of it, so that a few large items cannot
/// keep them out.
/// </param>
internal sealed class WorkQueue<T>(int maxItems, long maxBytes, int smallItemBytes = 0)
{
    private readonly Lock _lock = new();
    private List<T> _waiting = [];
    private List<T> _taken = [];
    private long _bytes;
    private long _bytesOfSmallItems;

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
            if (_waiting.Count >= maxItems || !HasRoomFor(bytes))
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
            _bytesOfSmallItems = 0;
            return _taken;
        }
    }

    private bool HasRoomFor(long bytes) =>
        bytes == 0 || _bytes < maxBytes || (bytes <= smallItemBytes && _bytesOfSmallItems < maxBytes / 8);

    private void Add(T item, long bytes)
    {
        _waiting.Add(item);
        _bytes += bytes;
        if (bytes <= smallItemBytes)
            _bytesOfSmallItems += bytes;
    }
}
