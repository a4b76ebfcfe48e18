namespace RaftKv.Kv;

/// <summary>
/// Bounds the history that was read for all watchers of a node and that their streams have not taken. Beyond the limit, the chunks that
/// have waited longest are dropped. Their watchers read them again when their clients are ready. The hub owns this class.
/// </summary>
internal sealed class HeldHistory(long limit)
{
    /// <summary>Each chunk counts this much more, which also bounds the number of chunks.</summary>
    private const int OverheadBytes = 1_024;

    private readonly OrderedDictionary<HistoryChunk, HashSet<Watcher>> _holders = [];

    public long Bytes { get; private set; }

    /// <summary>The newest chunk always stays, however large it is.</summary>
    public void Add(HistoryChunk chunk, Watcher watcher)
    {
        if (!_holders.TryGetValue(chunk, out HashSet<Watcher>? watchers))
        {
            _holders.Add(chunk, watchers = []);
            Bytes += chunk.Events.Bytes + OverheadBytes;
        }

        watchers.Add(watcher);
        while (Bytes > limit && _holders.Count > 1)
            foreach (Watcher holder in _holders.GetAt(0).Value.ToArray()) holder.DropHistory();
    }

    public void Remove(HistoryChunk chunk, Watcher watcher)
    {
        HashSet<Watcher> watchers = _holders[chunk];
        watchers.Remove(watcher);
        if (watchers.Count > 0) return;
        _holders.Remove(chunk);
        Bytes -= chunk.Events.Bytes + OverheadBytes;
    }
}
