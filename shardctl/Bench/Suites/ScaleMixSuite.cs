using RaftKv.Bench.Native;
using RaftKv.Bench.Streams;
using RaftKv.Shardctl.Bench.Servers;

namespace RaftKv.Shardctl.Bench.Suites;

/// <summary>Whether more nodes relieve the busiest one under a <see cref="MixLoad"/>. No cluster is paused, so the leaders stay.</summary>
/// <remarks>
/// On a few shared cores, nine nodes reach a lower rate than three, and so make smaller batches. Each round therefore also gives both
/// clusters the same rate.
/// </remarks>
internal static class ScaleMixSuite
{
    public const string Name = "scale-mix";
    private const double Goal = 0.8;

    public static async Task<BenchOutput> RunAsync(CompareSettings settings, StepProgress progress, CancellationToken cancellation)
    {
        await using RaftKvCluster few = settings.NewRaftKv(shards: 8, "3 nodes"), many = settings.NewRaftKv(shards: 18, "9 nodes", 9);
        Dictionary<RaftKvCluster, (MixLoad Load, List<(Round Full, Round Paced)> Rounds)> runs = [];
        double commonRate = double.MaxValue;
        foreach (RaftKvCluster cluster in (RaftKvCluster[])[few, many])
        {
            progress.Step($"starting {cluster.Name}");
            await cluster.StartAsync(cancellation);
            await cluster.AwaitStableLeadersAsync(cancellation);
            runs[cluster] = (new([.. cluster.Servers.Select(server => server.Endpoint)], settings.Seed, cancellation), []);
            await runs[cluster].Load.RunAsync(settings.FirstWarmUp);
            commonRate = Math.Min(commonRate, (await MeasureAsync(cluster, perSecond: null)).Calls / settings.Duration.TotalSeconds);
        }

        foreach ((int number, RaftKvCluster cluster) in settings.Turns(runs.Keys))
        {
            progress.Step($"round {number} of {settings.Rounds}: {cluster.Name}");
            await cluster.AwaitStableLeadersAsync(cancellation);
            runs[cluster].Rounds.Add((await MeasureAsync(cluster, perSecond: null), await MeasureAsync(cluster, commonRate)));
        }

        FigureOutput[] busiest = Pairs("busiest node's CPU µs per call", round => round.Micros.Max());
        return new BenchOutput(
            Name, $"guarded writes and gets of watched keys from {MixLoad.Callers} callers at all nodes{settings.InZones}",
            [
                Findings.AtMost("busiest node's CPU time per call, 9 nodes to 3", busiest[1].Ratio?.Median, Goal),
                Findings.AtMost("the same at equal rates", busiest[3].Ratio?.Median, Goal),
            ],
            Figures:
            [
                .. busiest, .. Pairs("all nodes' CPU µs per call", round => round.Micros.Sum()),
                .. Pairs("calls/s", round => round.Calls / settings.Duration.TotalSeconds),
                .. Pairs("nodes that lead", round => round.LeadingNodes),
            ]);

        async Task<Round> MeasureAsync(RaftKvCluster cluster, double? perSecond)
        {
            TimeSpan[] before = CpuTimes(cluster);
            long calls = Math.Max(1, await runs[cluster].Load.RunAsync(settings.Duration, perSecond));
            double[] micros = [.. CpuTimes(cluster).Zip(before, (after, start) => (after - start).TotalMicroseconds / calls)];
            return new(micros, calls, await cluster.CountLeadingNodesAsync(cancellation));
        }

        FigureOutput[] Pairs(string name, Func<Round, double?> figure) =>
            [.. Pair(name, both => figure(both.Full)), .. Pair($"{name}, at equal rates", both => figure(both.Paced))];

        FigureOutput[] Pair(string name, Func<(Round Full, Round Paced), double?> figure) =>
            FigureOutput.Pair(name, (many.Name, runs[many].Rounds), (few.Name, runs[few].Rounds), figure);
    }

    private static TimeSpan[] CpuTimes(BenchCluster cluster) => [.. cluster.Servers.Select(server => ProcessClock.Read(server.ProcessId))];

    /// <param name="Micros">Each node's CPU time per call.</param>
    private sealed record Round(double[] Micros, long Calls, int LeadingNodes);
}
