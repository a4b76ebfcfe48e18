using System.Collections.Immutable;
using System.Diagnostics;
using RaftKv.Bench;
using RaftKv.Contracts;
using RaftKv.Contracts.Admin;
using RaftKv.Harness.Cluster;
using RaftKv.Harness.Failover;

namespace RaftKv.Harness.Changes;

/// <summary>A round in which two large shards merge under a steady rate of puts, from clients that never try again.</summary>
internal sealed class LargeMerge(ChangesSettings settings, PlainCluster cluster, StepProgress progress, CancellationToken stop)
{
    public const int Nodes = 3;

    /// <summary>A merge must leave two shards. The third is as large as the others, and gets no puts.</summary>
    public const int Shards = 3;
    private const ulong Target = 1;
    private const ulong Source = 2;
    private const int FillValueBytes = 4096;
    private const int LoadKeys = 100_000;

    /// <summary>
    /// The time of the warm-up, of the control run, and of the load after the merge, in which the nodes delete the source.
    /// </summary>
    private static readonly TimeSpan s_phase = TimeSpan.FromSeconds(5);
    private readonly Steering _steering = cluster.Steering;
    private readonly int _fillKeys = Shards * settings.MergeMebibytes * (Limits.Mebi / FillValueBytes);

    public async Task<Figure[]> RunAsync()
    {
        progress.Step($"filling {Shards} shards with {settings.MergeMebibytes} MiB each");
        await LoadRun.FillAsync(PlanOf(clients: 64) with { Keys = _fillKeys, ValueBytes = FillValueBytes }, progress.Detail, stop);
        await cluster.WaitForQuietAsync();

        progress.Step("warming up, and the control run");
        AcknowledgementLog log = new(2, 2);
        Tally tally = new();
        await using Load load = Load.Start(SteadyPlan(), log);
        await load.WaitAsync(s_phase, _ => { }, stop);
        long calm = Stopwatch.GetTimestamp();
        await load.WaitAsync(s_phase, _ => { }, stop);

        progress.Step("merging two of them");
        load.CountInto(tally);
        long from = Stopwatch.GetTimestamp();
        TimeSpan took = await MergeAsync();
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

        double GapMillis(int lane, long start, long end) => 1e3 * WriteGap.Longest(log.Of(lane), start, end).Length / Stopwatch.Frequency;
    }

    /// <summary>Returns the time from the controller's decision until it has recorded the end.</summary>
    private async Task<TimeSpan> MergeAsync()
    {
        OperationInfo ended =
            await _steering.EndOfAsync(await _steering.AskAsync("a merge", client => client.MergeShardAsync(Source, new MergeRequest())));
        return ended.State == OperationStates.Done
            ? ended.EndedAt!.Value - ended.StartedAt
            : throw new LoadException($"operation {ended.Id} is undone: {ended.Note}");
    }

    /// <summary>Half of the clients write to each of the two shards. They leave the large values alone.</summary>
    private LoadPlan SteadyPlan()
    {
        int keys = _fillKeys + LoadKeys;
        ImmutableArray<ImmutableArray<int>> lanes = KeySpace.LanesOf(ShardMap.Initial(["n1"], Shards, 1), [Target, Source], keys);
        return PlanOf(settings.Clients) with
        {
            Keys = keys,
            Lanes = [.. lanes.Select(lane => lane.RemoveAll(key => key < _fillKeys))],
            Pace = TimeSpan.FromSeconds(1) * settings.Clients / settings.MergeRate,
        };
    }

    private LoadPlan PlanOf(int clients) => new()
    {
        Protocol = LoadProtocol.RaftKvHttp1,
        Endpoints = [.. cluster.Nodes.Select(node => node.Client)],
        Clients = clients,
        Connections = clients,
    };
}
