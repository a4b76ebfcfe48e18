using System.Collections.Immutable;
using RaftKv.Shardctl.Bench.Servers;

namespace RaftKv.Shardctl.Bench.Suites;

/// <summary>Puts and gets over gRPC beside etcd's, from a load generator that is not ours.</summary>
internal static class H2LoadSuite
{
    public const string Name = "h2load";

    public static async Task<BenchOutput> RunAsync(CompareSettings settings, StepProgress progress, CancellationToken cancellation)
    {
        IEnumerable<LoadShape> shapes = settings.Choice.Shapes(256).Select(Even).Distinct();
        ImmutableArray<CaseOutput> cases = await SideBySide.RunAsync(
            settings.ForEtcdApi(), cluster => [.. CasesOf(cluster, "puts", 0), .. CasesOf(cluster, "gets", 1)], progress, cancellation);
        FindingOutput failed = Findings.None("calls that failed", cases.Sum(one => one.Failures));
        return new BenchOutput(Name, "puts and linearizable ranges of one key over gRPC, sent by h2load to the leader", [failed], cases);

        IEnumerable<BenchCase> CasesOf(BenchCluster cluster, string calls, double readShare) =>
            from one in GrpcSuite.CasesOf(cluster, shapes, readShare)
            select one with { Load = $"{calls}, {one.Load}", Plan = one.Plan with { Keys = 1 }, IsByH2Load = true };
    }

    /// <summary>Rounds the clients down, because h2load gives every connection the same number of streams.</summary>
    private static LoadShape Even(LoadShape shape) => shape is { IsShared: true, Clients: > Loads.FewConnections }
        ? shape with { Clients = shape.Clients - (shape.Clients % Loads.FewConnections) }
        : shape;
}
