using RaftKv.MultiRaft.Prefetch;
using RaftKv.Raft;

namespace RaftKv.Simulator;

/// <summary>
/// Evicts a node's rows from memory now and then, and stands in for its prefetch threads. Loads finish late, out of order or with an
/// error. The first node never prefetches, so every comparison of replicas also shows that prefetching changes no row.
/// </summary>
internal sealed class ColdBlocks(World world, SimNode node, SplitMix random)
{
    private SimPageCache Cache => node.Storage.Stores.PageCache;

    public static int WorkersOf(SimOptions options, int nodeIndex) => options.HasColdBlocks && nodeIndex > 0 ? 16 : 0;

    public static bool HasLateLoads(SimOptions options) => options.HasColdBlocks && options.FaultWeights[(int)Fault.SlowDisk] > 0;

    /// <summary>Takes over the workers of a process that has just started.</summary>
    public void Attach(Prefetcher prefetcher)
    {
        foreach (PrefetchWorker worker in prefetcher.Workers) worker.OnWork = () => Take(worker);
        if (prefetcher.Workers.Count > 0) Evict();
    }

    private void Evict()
    {
        if (random.Chance(900_000)) Cache.Evict();
        else Cache.Warm();
        Cache.FailsLoads = random.Chance(20_000);
        node.After(1 + random.Below(100_000), Evict);
    }

    private void Take(PrefetchWorker worker)
    {
        bool isLate = !world.HasNoFaults && HasLateLoads(world.Options) && random.Chance(10_000);
        if (worker.TryTake()) node.After(1 + random.Below(isLate ? 3_000_000 : 2_000), () => Run(worker));
    }

    private void Run(PrefetchWorker worker)
    {
        if (!node.Pumps.IsPaused && worker.RunOnce()) world.Prefetches++;
        Take(worker);
    }
}
