using System.Collections.Immutable;

namespace RaftKv.Shardctl.Bench.Suites;

/// <summary>Findings: figures of a compared load that have a goal.</summary>
internal static class Findings
{
    public static FindingOutput Throughput(CaseOutput one, double goal) =>
        new($"{one.Load}: ops/s to {one.ComparedWith}", one.Ratio?.Median, $"≥ {goal}", one.Ratio?.Median >= goal);

    /// <summary>A finding for each case that is compared with another.</summary>
    public static ImmutableArray<FindingOutput> Throughputs(IEnumerable<CaseOutput> cases, double goal) =>
        [.. cases.Where(one => one.ComparedWith is not null).Select(one => Throughput(one, goal))];

    public static IEnumerable<FindingOutput> ThroughputAndTail(CaseOutput one, double goal, double tailGoal = 1) =>
    [
        Throughput(one, goal),
        AtMost($"{one.Load}: p99 to {one.ComparedWith}", one.P99Ratio?.Median, tailGoal),
    ];

    public static FindingOutput Below(string figure, double? value, double goal) =>
        new(figure, value, $"< {goal}", value is null ? null : value < goal);

    public static FindingOutput AtMost(string figure, double? value, double goal) => new(figure, value, $"≤ {goal}", value <= goal);

    public static FindingOutput AtLeast(string figure, double? value, double goal) =>
        new(figure, value, $"≥ {goal}", value is null ? null : value >= goal);

    public static FindingOutput None(string figure, long count) => new(figure, count, "0", count == 0);
}
