using RaftKv.MultiRaft.Ports;
using RaftKv.Raft;

namespace RaftKv.Kv;

/// <summary>
/// Lends each <see cref="PinnedScan"/> of a shard a small <see cref="Runs"/> of its own, so that no two threads share a cache. Without one,
/// a range of overwritten values takes three times as long. Owned by APPLY.
/// </summary>
/// <param name="cacheBytes">The shard's share of the caches.</param>
internal sealed class WorkerRuns(IOrderedStore store, GroupId group, long cacheBytes)
{
    /// <summary>Each cache takes the shard's share divided by this.</summary>
    public const int PerShare = 16;

    /// <summary>The cache that came back last is lent first, so a light load keeps few of them warm.</summary>
    private readonly Stack<Runs> _idle = [];
    private long _bytesOfEach = cacheBytes / PerShare;

    /// <summary>The size of the caches that are not lent.</summary>
    public long Bytes => _idle.Sum(static runs => runs.Bytes);

    public void Resize(long bytes)
    {
        _bytesOfEach = bytes / PerShare;
        foreach (Runs runs in _idle) runs.Resize(_bytesOfEach);
    }

    public Runs Take() => _idle.TryPop(out Runs? runs) ? runs : new Runs(store, group, _bytesOfEach);

    public void Return(Runs runs)
    {
        runs.Resize(_bytesOfEach);
        _idle.Push(runs);
    }
}
