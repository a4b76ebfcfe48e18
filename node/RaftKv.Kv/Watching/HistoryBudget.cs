namespace RaftKv.Kv;

/// <summary>One read of a <see cref="HistoryReader"/>: the events of its watchers, up to the revision before <paramref name="Next"/>.</summary>
internal sealed record HistoryChunk(EventsByKey Events, ulong Next);

/// <summary>
/// Bounds the history that waits for one stream's client to two chunks, however many watchers and shards the stream has: one that was read
/// for its sake, and one that was read for others.
/// </summary>
internal sealed class HistoryBudget
{
    private readonly HashSet<HistoryReader> _waiting = [];
    private HistoryChunk? _last;
    private int _holders;
    private bool _isReading;

    /// <summary>A read may begin for the stream's sake.</summary>
    public bool IsFree => _holders == 0 && !_isReading;

    /// <summary>Whether a watcher of the stream may hold a chunk that was read for others.</summary>
    public bool Admits(HistoryChunk chunk) => _holders == 0 || ReferenceEquals(_last, chunk);

    public void ResumeWhenFree(HistoryReader reader) => _waiting.Add(reader);

    public void OnReadBegun() => _isReading = true;

    public void OnReadEnded()
    {
        _isReading = false;
        ResumeIfFree();
    }

    /// <summary>One more watcher holds the chunk.</summary>
    public void OnHeld(HistoryChunk chunk) => (_last, _holders) = (chunk, _holders + 1);

    public void OnReleased()
    {
        if (--_holders == 0) _last = null;
        ResumeIfFree();
    }

    private void ResumeIfFree()
    {
        if (!IsFree || _waiting.Count == 0) return;
        HistoryReader[] readers = [.. _waiting];
        _waiting.Clear();
        foreach (HistoryReader reader in readers) reader.Resume();
    }
}
