using RaftKv.MultiRaft.Ports;
using RaftKv.Raft;

namespace RaftKv.Kv;

/// <summary>
/// Lends each <see cref="PinnedScan"/> of a shard a small <see cref="Runs"/> of its own, so that no two threads share a cache. Without one,
/// a range of overwritten values takes three times as long. Owned by APPLY.
/// </summary>
/// <param name="own">APPLY's cache. It gives up the memory of each new one, and keeps at least half.</param>
/// <param name="cacheBytes">The size of all these caches together.</param>
internal sealed class WorkerRuns(IOrderedStore store, GroupId group, Runs own, long cacheBytes)
{
    /// <summary>No more scans than this may be with workers at once.</summary>
    public const int MaxCaches = 16;

    /// <summary>The cache that came back last is lent first, so a light load keeps few of them warm.</summary>
    private readonly Stack<Runs> _idle = [];
    private long _cacheBytes = cacheBytes;

    /// <summary>The caches that were made. That of an abandoned scan never comes back, so the count has a cap.</summary>
    private int _made;

    /// <summary>The size of APPLY's cache, and of those that are not lent.</summary>
    public long Bytes => own.Bytes + _idle.Sum(static runs => runs.Bytes);

    private long BytesOfEach => _cacheBytes / (2 * MaxCaches);

    public void Resize(long bytes)
    {
        _cacheBytes = bytes;
        own.Resize(bytes - (_made * BytesOfEach));
        foreach (Runs runs in _idle) runs.Resize(BytesOfEach);
    }

    public Runs Take()
    {
        if (_idle.TryPop(out Runs? runs)) return runs;
        _made = Math.Min(_made + 1, MaxCaches);
        Resize(_cacheBytes);
        return new Runs(store, group, BytesOfEach);
    }

    public void Return(Runs runs)
    {
        runs.Resize(BytesOfEach);
        _idle.Push(runs);
    }
}
