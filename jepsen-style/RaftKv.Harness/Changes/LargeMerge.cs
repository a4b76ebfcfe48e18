using System.Diagnostics;
using RaftKv.Bench;
using RaftKv.Contracts.Admin;
using RaftKv.Harness.Cluster;
using RaftKv.Harness.Failover;

namespace RaftKv.Harness.Changes;

/// <summary>A round in which two large shards merge under a steady rate of puts, from clients that never try again.</summary>
internal sealed class LargeMerge(
    ChangesSettings settings, TestedCluster cluster, Steering steering, StepProgress progress, CancellationToken stop)
{
    public const int Nodes = 3;

    /// <summary>A merge must leave two shards. The third is as large as the others, and gets no puts.</summary>
    public const int Shards = 3;
    private const ulong Source = 2;

    /// <summary>
    /// The time of the warm-up, of the control run, and of the load after the merge, in which the nodes delete the source.
    /// </summary>
    private static readonly TimeSpan s_phase = TimeSpan.FromSeconds(5);
    private readonly LargeLoad _load = new(Shards * settings.MergeMebibytes);

    public async Task<Figure[]> RunAsync()
    {
        progress.Step($"filling {Shards} shards with {settings.MergeMebibytes} MiB each");
        await LoadRun.FillAsync(_load.FillPlan(cluster.Nodes), progress.Detail, stop);
        await steering.WaitForQuietAsync(cluster.Nodes);

        progress.Step("warming up, and the control run");
        AcknowledgementLog log = new(2, 2);
        Tally tally = new();
        await using Load load = Load.Start(_load.PutPlan(cluster.Nodes, ranges: Shards, settings.Clients, settings.MergeRate), log);
        await load.WaitAsync(s_phase, _ => { }, stop);
        long calm = Stopwatch.GetTimestamp();
        await load.WaitAsync(s_phase, _ => { }, stop);

        progress.Step("merging two of them");
        load.CountInto(tally);
        long from = Stopwatch.GetTimestamp();
        OperationInfo merge = await steering.AskAsync("a merge", client => client.MergeShardAsync(Source, new MergeRequest()));
        TimeSpan took = LargeLoad.DurationOf(await steering.EndOfAsync(merge));
        await load.WaitAsync(s_phase, _ => { }, stop);
        long to = Stopwatch.GetTimestamp();
        await load.StopAsync();
        return
        [
            new("merge: seconds", took.TotalSeconds, AtMost: 60),
            new("merge: longest stop of writes before it, ms", Math.Max(GapMillis(0, calm, from), GapMillis(1, calm, from))),
            new("merge: longest stop of the target's writes, ms", GapMillis(0, from, to), AtMost: 500),
            new("merge: longest stop of the source's writes, ms", GapMillis(1, from, to), AtMost: 500),
            new("merge: puts a second", tally.Operations / Stopwatch.GetElapsedTime(from, to).TotalSeconds),
            new("merge: p99, ms", tally.Puts.PercentileMicros(0.99) / 1e3),
            new("merge: failed puts", tally.Failures, AtMost: 0),
            .. tally.Refused.Concat(tally.Unknown).Select(count => new Figure($"merge: failed puts: {count.Key}", count.Value)),
        ];

        double GapMillis(int lane, long start, long end) => LargeLoad.GapMillis(log.Of(lane), start, end);
    }
}
