using System.Collections.Immutable;
using RaftKv.Shardctl.Bench.Servers;

namespace RaftKv.Shardctl.Bench.Suites;

/// <summary>Puts of large values, beside the peer's.</summary>
internal static class ValuesSuite
{
    public const string Name = "values";
    private const int Keys = 1_000;
    private static readonly int[] s_kibibytes = [4, 64];

    // etcd keeps every version. Longer rounds would fill its quota of 8 GiB.
    private const double MaxSeconds = 3;
    private const double MaxWarmUpSeconds = 1;

    public static async Task<BenchOutput> RunAsync(CompareSettings settings, StepProgress progress, CancellationToken cancellation)
    {
        double seconds = Math.Min(settings.Duration.TotalSeconds, MaxSeconds);
        double warmUp = Math.Min(settings.WarmUp.TotalSeconds, MaxWarmUpSeconds);
        CompareSettings brief = settings with { Duration = TimeSpan.FromSeconds(seconds), WarmUp = TimeSpan.FromSeconds(warmUp) };
        ImmutableArray<CaseOutput> cases = await SideBySide.RunAsync(brief, CasesOf, progress, cancellation);
        return new BenchOutput(Name, $"puts of large values to {Keys} keys, one shard, at the leader, rounds of {seconds} s", [], cases);

        IEnumerable<BenchCase> CasesOf(BenchCluster cluster) =>
            from size in s_kibibytes
            from one in Loads.Of(cluster, settings.Choice.Shapes(64))
            select one with { Load = $"{size} KiB, {one.Load}", Plan = one.Plan with { ValueBytes = size * 1024, Keys = Keys } };
    }
}
