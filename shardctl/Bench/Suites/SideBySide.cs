using System.Collections.Immutable;
using RaftKv.Shardctl.Bench.Servers;

namespace RaftKv.Shardctl.Bench.Suites;

/// <summary>Puts the same loads on one shard of RaftKv and on a peer.</summary>
internal static class SideBySide
{
    /// <summary>Starts both clusters, writes the keys if a load reads them, and runs the rounds.</summary>
    /// <param name="loads">Makes the cases of one cluster.</param>
    public static async Task<ImmutableArray<CaseOutput>> RunAsync(
        CompareSettings settings, Func<BenchCluster, IEnumerable<BenchCase>> loads, StepProgress progress, CancellationToken cancellation)
    {
        await using BenchCluster? peer = settings.NewPeer();
        await using RaftKvCluster raftKv = settings.NewRaftKv(shards: 1);
        BenchRounds rounds = new(settings, progress, cancellation);
        await rounds.StartAsync(peer is null ? [raftKv] : [peer, raftKv]);
        BenchCase[] cases = Pair(peer is null ? null : loads(peer), loads(raftKv));
        foreach (BenchCase one in cases.Reverse().Where(one => one.Plan.ReadShare > 0).DistinctBy(one => one.Cluster))
            await rounds.FillAsync(one.Cluster, Loads.Shared(one.Cluster.SharedProtocol, clients: 256) with { Keys = one.Plan.Keys });
        return await rounds.RunAsync(cases);
    }

    /// <summary>
    /// Compares each own case with the other case at the same position, and puts the two next to each other. Every second pair is turned
    /// round, because a change of cluster takes seconds.
    /// </summary>
    public static BenchCase[] Pair(IEnumerable<BenchCase>? others, IEnumerable<BenchCase> own) => others is null
        ? [.. own]
        : [.. others.Zip(own, (other, one) => new[] { other, one with { ComparedWith = other } })
            .SelectMany((pair, number) => number % 2 == 0 ? pair : pair.Reverse())];
}
