using System.Collections.Immutable;
using RaftKv.Bench;
using RaftKv.Shardctl.Bench.Servers;

namespace RaftKv.Shardctl.Bench.Suites;

/// <summary>Puts, or linearizable ranges of one key, over etcd's API. RaftKv and etcd get the same requests from the same client.</summary>
internal static class GrpcSuite
{
    public const string Puts = "grpc-puts";
    public const string Gets = "grpc-gets";
    public const string OnShards = "grpc-shards";
    public const string SecureOnShards = "secure-shards";

    /// <summary>RaftKv's throughput is to be this many times etcd's.</summary>
    private const double ThroughputGoal = 2;

    public static Task<BenchOutput> RunPutsAsync(CompareSettings settings, StepProgress progress, CancellationToken cancellation) =>
        RunAsync(Puts, "puts", readShare: 0, settings, progress, cancellation);

    public static Task<BenchOutput> RunGetsAsync(CompareSettings settings, StepProgress progress, CancellationToken cancellation) =>
        RunAsync(Gets, "linearizable ranges of one key", readShare: 1, settings, progress, cancellation);

    public static async Task<BenchOutput> RunOnShardsAsync(
        CompareSettings settings, StepProgress progress, bool isSecure, CancellationToken cancellation)
    {
        var cases = await SideBySide.RunAsync(settings.ForEtcdApi(), PutsAndGets, progress, cancellation, settings.Shards, isSecure);
        string security = isSecure ? " with TLS and a user" : "";
        string title =
            $"puts and linearizable gets over gRPC{security}, {settings.ShardsText}, clients at all nodes; etcd's at its leader";
        IEnumerable<FindingOutput> findings = cases.Where(one => one.ComparedWith is not null).Select(JudgeOnShards);
        return new BenchOutput(isSecure ? SecureOnShards : OnShards, title, [.. findings], cases);

        IEnumerable<BenchCase> PutsAndGets(BenchCluster cluster) => Loads.Spread(cluster, settings.Choice.Shapes(256))
            .SelectMany(one => new[] { one.OverGrpc("puts"), one.OverGrpc("gets", readShare: 1) });
    }

    /// <summary>RaftKv gains most from large batches, which need many clients, and connections that they share.</summary>
    internal static FindingOutput JudgeOnShards(CaseOutput one) => Findings.Throughput(one, one.Rounds[0] switch
    {
        { Clients: < 16 } => 1.2,
        { Clients: < 64 } => 2,
        var round => round.Connections == round.Clients ? 2.5 : 3.5,
    });

    internal static IEnumerable<BenchCase> CasesOf(BenchCluster cluster, IEnumerable<LoadShape> shapes, double readShare) =>
        from one in Loads.Of(cluster, shapes)
        select one with { Plan = one.Plan with { Protocol = LoadProtocol.EtcdGrpc, ReadShare = readShare } };

    internal static ImmutableArray<FindingOutput> Judge(IEnumerable<CaseOutput> cases) =>
        [.. cases.Where(one => one.ComparedWith is not null).SelectMany(one => Findings.ThroughputAndTail(one, ThroughputGoal))];

    private static async Task<BenchOutput> RunAsync(
        string name, string calls, double readShare, CompareSettings settings, StepProgress progress, CancellationToken cancellation)
    {
        ImmutableArray<CaseOutput> cases = await SideBySide.RunAsync(
            settings.ForEtcdApi(), cluster => CasesOf(cluster, settings.Choice.Shapes(64, 256), readShare), progress, cancellation);
        return new BenchOutput(name, $"{calls} over gRPC, one shard, at the leader", Judge(cases), cases);
    }
}
