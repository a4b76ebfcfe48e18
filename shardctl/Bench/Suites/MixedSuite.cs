using System.Collections.Immutable;
using RaftKv.Shardctl.Bench.Servers;

namespace RaftKv.Shardctl.Bench.Suites;

/// <summary>Linearizable gets and puts from the same clients, beside the peer's.</summary>
internal static class MixedSuite
{
    public const string Name = "mixed";
    private static readonly int[] s_readPercents = [95, 50];

    public static async Task<BenchOutput> RunAsync(CompareSettings settings, StepProgress progress, CancellationToken cancellation)
    {
        ImmutableArray<CaseOutput> cases = await SideBySide.RunAsync(settings, CasesOf, progress, cancellation);
        return new BenchOutput(Name, "linearizable gets and puts, one shard, at the leader; latencies are those of the puts", [], cases);

        IEnumerable<BenchCase> CasesOf(BenchCluster cluster) =>
            from percent in s_readPercents
            from one in Loads.Of(cluster, settings.Choice.Shapes(256))
            select one with { Load = $"{percent} % reads, {one.Load}", Plan = one.Plan with { ReadShare = percent / 100.0 } };
    }
}
