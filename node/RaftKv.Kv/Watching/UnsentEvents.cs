namespace RaftKv.Kv;

/// <summary>
/// Bounds the memory of the events that all streams of a node have taken and not sent. An event counts once, however many streams send it.
/// A watcher whose large note does not fit is parked here until memory is free. The hub owns this class.
/// </summary>
/// <remarks>
/// A note needs twice its size free, so large notes leave room for smaller ones. One stream at a time may overdraw the limit, so that the
/// largest revision can be sent too.
/// </remarks>
internal sealed class UnsentEvents(long limit, Action<Action> later)
{
    private readonly Dictionary<WatchEvent, int> _senders = new(ReferenceEqualityComparer.Instance);
    private readonly Dictionary<Watcher, (long Turn, long Bytes)> _parked = [];
    private (IReadOnlyList<WatchEvent> Events, long Bytes)? _overdraft;
    private long _turns;
    private bool _isResuming;

    public long Bytes { get; private set; }

    /// <summary>Tells whether others need the memory of a stream that holds this many bytes.</summary>
    public bool IsShort(long ownBytes) =>
        Bytes - (_overdraft?.Bytes ?? 0) - ownBytes > limit || _parked.Values.Any(parked => !HasRoom(parked.Bytes));

    /// <summary>Counts the events of a large note, or parks the watcher and returns false.</summary>
    /// <param name="privateBytes">The memory that the stream needs for the note besides the events.</param>
    public bool TryAdd(Watcher watcher, IReadOnlyList<WatchEvent> events, long privateBytes)
    {
        long bytes = privateBytes + events.Sum(change => _senders.ContainsKey(change) ? 0L : change.Bytes);
        if (!HasRoom(bytes))
        {
            _parked.Add(watcher, (_turns++, bytes));
            return false;
        }

        if (!Fits(bytes)) _overdraft = (events, bytes);
        foreach (WatchEvent change in events) _senders[change] = _senders.GetValueOrDefault(change) + 1;
        Bytes += bytes;
        return true;
    }

    /// <summary>Counts small notes, which never wait for memory.</summary>
    public void Add(long privateBytes) => Bytes += privateBytes;

    /// <param name="events">The list that <see cref="TryAdd"/> has counted, or an empty one.</param>
    public void Remove(IReadOnlyList<WatchEvent> events, long privateBytes)
    {
        Bytes -= privateBytes;
        foreach (WatchEvent change in events)
        {
            if (--_senders[change] > 0) continue;
            _senders.Remove(change);
            Bytes -= change.Bytes;
        }

        if (ReferenceEquals(_overdraft?.Events, events)) _overdraft = null;
        if (events.Count > 0 && _senders.Count == 0) _senders.TrimExcess();
        ResumeLater();
    }

    public void Forget(Watcher watcher) => _parked.Remove(watcher);

    private bool Fits(long bytes) => Bytes - (_overdraft?.Bytes ?? 0) + (2 * bytes) <= limit;

    private bool HasRoom(long bytes) => Fits(bytes) || (_overdraft is null && Bytes <= limit);

    private void ResumeLater()
    {
        if (_isResuming || _parked.Count == 0) return;
        _isResuming = true;
        later(Resume);
    }

    /// <summary>
    /// Resumes only as many watchers as fit, because each may read its revision from the store again. A resumed watcher may have stalled
    /// and never use its room, so another round follows.
    /// </summary>
    private void Resume()
    {
        _isResuming = false;
        long promised = 0;
        foreach (var (watcher, (_, bytes)) in _parked.OrderBy(static parked => parked.Value.Turn).ToArray())
        {
            if (promised == 0 ? !HasRoom(bytes) : !Fits(promised + bytes)) continue;
            promised += bytes;
            _parked.Remove(watcher);
            watcher.Unpark();
        }

        if (promised > 0) ResumeLater();
    }
}
