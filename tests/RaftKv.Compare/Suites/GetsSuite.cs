using System.Collections.Immutable;
using RaftKv.Comparisons.Servers;

namespace RaftKv.Comparisons.Suites;

/// <summary>Linearizable gets from one shard, at its leader, beside the peer's.</summary>
internal static class GetsSuite
{
    public const string Name = "gets";

    public static async Task<BenchOutput> RunAsync(CompareSettings settings, StepProgress progress, CancellationToken cancellation)
    {
        ImmutableArray<CaseOutput> cases = await SideBySide.RunAsync(settings, CasesOf, progress, cancellation);
        return new BenchOutput(Name, "linearizable gets, one shard, at the leader", cases);

        IEnumerable<BenchCase> CasesOf(BenchCluster cluster) =>
            Loads.Of(cluster, settings.Choice.Shapes(64, 256)).Select(one => one with { Plan = one.Plan with { ReadShare = 1 } });
    }
}
