namespace RaftKv.Kv;

/// <summary>
/// One stream's part of the node's <see cref="UnsentEvents"/>: the notes of its last <see cref="WatchStream.Take"/>, until they are sent.
/// </summary>
public sealed class SendBudget
{
    /// <summary>A stream keeps lists of the events that it sends, even if it shares their bytes.</summary>
    private const int ListBytesPerEvent = 80;

    /// <summary>A client is slow if it would need longer than this for its notes, and also reads below the minimum rate.</summary>
    private const int DrainSeconds = 30;

    /// <summary>Without this floor, two clients that need long for one large revision would get each other aborted forever.</summary>
    private const long MinBytesPerSecond = 256 * Contracts.Limits.Kibi;
    private const int MaxSlowSeconds = 2;

    private readonly UnsentEvents _all;
    private readonly long _largeBytes;
    private readonly int _copies;
    private IReadOnlyList<WatchEvent> _large = [];
    private long _takenBytes;
    private long _smallBytes;
    private long _privateBytes;
    private int _seconds;
    private int _slowSeconds;

    /// <param name="largeBytes">A larger note must wait for memory. This exceeds a take's budget, so a take has at most one.</param>
    /// <param name="copies">How many private copies of a large note the stream makes to send it.</param>
    internal SendBudget(UnsentEvents all, long largeBytes, int copies) => (_all, _largeBytes, _copies) = (all, largeBytes, copies);

    /// <summary>Whether <see cref="OnSent"/> has memory to give back. The stream's owner may read this without the hub's lock.</summary>
    public bool IsCounted => _privateBytes > 0;

    /// <summary>The client does not take the notes at once. Small notes count only from now on, which keeps the usual send cheap.</summary>
    public void OnBlocked()
    {
        _all.Add(_smallBytes);
        (_privateBytes, _smallBytes) = (_privateBytes + _smallBytes, 0);
    }

    /// <summary>
    /// Reports a second of waiting in which the client's connection has taken this many bytes. Returns true if the stream must be aborted,
    /// because it is slow and others need its memory. A busy connection can hide a stalled stream, so the total time counts too.
    /// </summary>
    public bool OnSecond(long movedBytes)
    {
        _seconds++;
        long allowedSeconds = Math.Max(DrainSeconds, _takenBytes / MinBytesPerSecond);
        _slowSeconds = movedBytes * allowedSeconds < _takenBytes ? _slowSeconds + 1 : 0;
        return (_slowSeconds >= MaxSlowSeconds || _seconds > allowedSeconds) && _all.IsShort(_takenBytes + _privateBytes);
    }

    /// <summary>The stream no longer refers to the notes that it has taken.</summary>
    public void OnSent()
    {
        if (IsCounted) _all.Remove(_large, _privateBytes);
        (_large, _takenBytes, _smallBytes, _privateBytes, _seconds, _slowSeconds) = ([], 0, 0, 0, 0, 0);
    }

    /// <summary>Returns false if the events must wait for memory. The watcher is then parked.</summary>
    internal bool TryTake(Watcher watcher, List<WatchEvent> events)
    {
        long bytes = 0;
        foreach (WatchEvent change in events) bytes += change.Bytes;
        if (bytes > _largeBytes)
        {
            long privateBytes = (_copies * bytes) + ((long)ListBytesPerEvent * events.Count);
            if (!_all.TryAdd(watcher, events, privateBytes)) return false;
            (_large, _privateBytes) = (events, privateBytes);
        }
        else
        {
            _smallBytes += bytes;
        }

        _takenBytes += bytes;
        return true;
    }
}
