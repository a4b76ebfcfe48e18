using System.Collections.Concurrent;
using RaftKv.Raft;

namespace RaftKv.MultiRaft.Prefetch;

/// <summary>
/// Remembers the large values that were loaded within the last second. Such a load takes milliseconds even from the page cache, so a crowd
/// that reads the same values would otherwise keep all workers busy. Any thread may use this class.
/// </summary>
internal sealed class RecentLoads
{
    private const int MinBytes = 64 * 1024;
    private const long MemoryMicros = 1_000_000;

    private readonly ConcurrentDictionary<(GroupId, uint), bool> _loaded = [];
    private long _forgetAt;

    public bool Contains(GroupId group, RowLoad load) => load.ValueId is { } id && _loaded.ContainsKey((group, id));

    public void OnLoaded(GroupId group, RowLoad load, long bytes)
    {
        if (bytes >= MinBytes && load.ValueId is { } id) _loaded[(group, id)] = true;
    }

    /// <summary>Only STEP may call this.</summary>
    public void Tick(long now)
    {
        if (now < _forgetAt) return;
        _forgetAt = now + MemoryMicros;
        _loaded.Clear();
    }
}
