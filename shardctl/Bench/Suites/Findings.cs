namespace RaftKv.Shardctl.Bench.Suites;

/// <summary>Findings: figures of a compared load that have a goal.</summary>
internal static class Findings
{
    /// <summary>RaftKv's throughput is to be this many times etcd's.</summary>
    private const double ThroughputGoal = 1.5;

    public static FindingOutput Throughput(CaseOutput one) => Throughput(one, ThroughputGoal);

    public static FindingOutput Throughput(CaseOutput one, double goal) =>
        new($"{one.Load}: ops/s to {one.ComparedWith}", one.Ratio?.Median, $"≥ {goal}", one.Ratio?.Median >= goal);

    public static IEnumerable<FindingOutput> ThroughputAndTail(CaseOutput one) => ThroughputAndTail(one, ThroughputGoal);

    public static IEnumerable<FindingOutput> ThroughputAndTail(CaseOutput one, double goal) =>
        [Throughput(one, goal), new FindingOutput($"{one.Load}: p99 to {one.ComparedWith}", one.P99Ratio?.Median, "≤ 1", one.P99Ratio?.Median <= 1)];

    public static FindingOutput Below(string figure, double? value, double goal) =>
        new(figure, value, $"< {goal}", value is null ? null : value < goal);

    public static FindingOutput None(string figure, long count) => new(figure, count, "0", count == 0);
}
