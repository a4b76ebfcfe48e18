using System.Collections.Immutable;
using RaftKv.Shardctl.Bench.Servers;

namespace RaftKv.Shardctl.Bench.Suites;

/// <summary>Linearizable gets from one shard, at its leader, beside the peer's.</summary>
internal static class GetsSuite
{
    public const string Name = "gets";

    public static async Task<BenchOutput> RunAsync(CompareSettings settings, StepProgress progress, CancellationToken cancellation)
    {
        await using BenchCluster? peer = settings.NewPeer();
        await using RaftKvCluster raftKv = settings.NewRaftKv(shards: 1);
        BenchRounds rounds = new(settings, progress, cancellation);
        await rounds.StartAsync(peer is null ? [raftKv] : [peer, raftKv]);
        BenchCase[] all = [.. CasesOf(peer, raftKv, 64), .. CasesOf(peer, raftKv, 256)];
        foreach (BenchCase one in all.DistinctBy(one => one.Cluster)) await rounds.FillAsync(one.Cluster, one.Plan);
        ImmutableArray<CaseOutput> cases = await rounds.RunAsync(all);
        IEnumerable<CaseOutput> besidePeer = settings.Peer is { HasGoals: true } ? cases.Where(one => one.ComparedWith is not null) : [];
        return new BenchOutput(Name, "linearizable gets, one shard, at the leader", [.. besidePeer.Select(one => Findings.Throughput(one))], cases);
    }

    private static IEnumerable<BenchCase> CasesOf(BenchCluster? peer, BenchCluster raftKv, int clients)
    {
        BenchCase? peerOwn = peer is null ? null : Reading(Loads.Own(peer, clients));
        BenchCase? peerShared = peer is null ? null : Reading(Loads.Shared(peer, clients));
        BenchCase own = Reading(Loads.Own(raftKv, clients)) with { ComparedWith = peerOwn };
        BenchCase shared = Reading(Loads.Shared(raftKv, clients)) with { ComparedWith = peerShared };
        return new[] { peerOwn, own, shared, peerShared }.OfType<BenchCase>();
    }

    private static BenchCase Reading(BenchCase one) => one with { Plan = one.Plan with { ReadShare = 1 } };
}
