using System.Collections.Immutable;
using RaftKv.Bench;
using RaftKv.Shardctl.Bench.Servers;

namespace RaftKv.Shardctl.Bench.Suites;

/// <summary>Puts, or linearizable ranges of one key, over etcd's API. RaftKv and etcd get the same requests from the same client.</summary>
internal static class GrpcSuite
{
    public const string Puts = "grpc-puts";
    public const string Gets = "grpc-gets";

    /// <summary>RaftKv's throughput is to be this many times etcd's.</summary>
    private const double ThroughputGoal = 2;

    public static Task<BenchOutput> RunPutsAsync(CompareSettings settings, StepProgress progress, CancellationToken cancellation) =>
        RunAsync(Puts, "puts", readShare: 0, settings, new BenchRounds(settings, progress, cancellation));

    public static Task<BenchOutput> RunGetsAsync(CompareSettings settings, StepProgress progress, CancellationToken cancellation) =>
        RunAsync(Gets, "linearizable ranges of one key", readShare: 1, settings, new BenchRounds(settings, progress, cancellation));

    internal static IEnumerable<BenchCase> CasesOf(BenchCluster? etcd, BenchCluster raftKv, int clients, double readShare)
    {
        BenchCase own = OverGrpc(Loads.Own(raftKv, clients));
        BenchCase shared = OverGrpc(Loads.Shared(raftKv, clients));
        if (etcd is null) return [own, shared];
        BenchCase etcdOwn = own with { Cluster = etcd };
        BenchCase etcdShared = shared with { Cluster = etcd };
        return [etcdOwn, own with { ComparedWith = etcdOwn }, shared with { ComparedWith = etcdShared }, etcdShared];

        BenchCase OverGrpc(BenchCase one) => one with { Plan = one.Plan with { Protocol = LoadProtocol.EtcdGrpc, ReadShare = readShare } };
    }

    internal static ImmutableArray<FindingOutput> Judge(IEnumerable<CaseOutput> cases) =>
        [.. cases.Where(one => one.ComparedWith is not null).SelectMany(one => Findings.ThroughputAndTail(one, ThroughputGoal))];

    private static async Task<BenchOutput> RunAsync(string name, string calls, double readShare, CompareSettings settings, BenchRounds rounds)
    {
        await using BenchCluster? etcd = settings.NewEtcd();
        await using RaftKvCluster raftKv = settings.NewRaftKv(shards: 1);
        await rounds.StartAsync(etcd is null ? [raftKv] : [etcd, raftKv]);
        BenchCase[] all = [.. CasesOf(etcd, raftKv, 64, readShare), .. CasesOf(etcd, raftKv, 256, readShare)];
        if (readShare > 0)
            foreach (BenchCase one in all.DistinctBy(one => one.Cluster)) await rounds.FillAsync(one.Cluster, one.Plan);
        ImmutableArray<CaseOutput> cases = await rounds.RunAsync(all);
        return new BenchOutput(name, $"{calls} over gRPC, one shard, at the leader", Judge(cases), cases);
    }
}
