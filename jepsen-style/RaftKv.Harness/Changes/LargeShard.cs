using System.Diagnostics;
using RaftKv.Bench;
using RaftKv.Contracts.Admin;
using RaftKv.Harness.Cluster;
using RaftKv.Harness.Failover;

namespace RaftKv.Harness.Changes;

/// <summary>A round with a large shard on three of four nodes. It is rebuilt idle; then moved, rebuilt and split under load.</summary>
internal sealed class LargeShard(
    ChangesSettings settings, TestedCluster cluster, Steering steering, StepProgress progress, CancellationToken stop)
{
    public const int Nodes = 4;
    private const ulong Shard = 1;
    private static readonly TimeSpan s_second = TimeSpan.FromSeconds(1);
    private readonly LargeLoad _load = new(settings.ShardMebibytes);

    /// <summary>Each load has its own. With one seed, a later load would begin with the very keys that the nodes have cached.</summary>
    private int _seed;

    public async Task<Figure[]> RunAsync()
    {
        await FillAsync();
        await steering.ConfigureAsync(new ConfigRequest(DownAfterMillis: 4_000));
        progress.Step("rebuilding it while idle");
        double idleRate = await RebuildAsync();
        // A control run that is slowed by the rebuild or by cold caches would flatter every ratio.
        await steering.WaitForQuietAsync(cluster.Nodes);
        await WatchAsync("warming up", () => Task.FromResult(0.0), settings.Watch);
        Watched move = await WatchAsync("moving it", MoveAsync, s_second);
        await steering.WaitForQuietAsync(cluster.Nodes);
        // The longer a run, the worse its worst second. So each change is held against as long a time of the control run.
        Watched control = await WatchAsync("the control run", () => Task.FromResult(0.0), Max(move.Length, settings.Watch));
        OperationInfo repair = await KillFollowerAsync();
        Watched rebuild = await WatchAsync("rebuilding it", () => RateOfAsync(repair), s_second);
        await steering.WaitForQuietAsync(cluster.Nodes); // The new replica may still be applying what it has missed.
        Watched split = await WatchAsync("splitting it", SplitAsync, settings.Watch);
        return
        [
            new("control: puts a second", control.Puts / control.Length.TotalSeconds),
            new("control: puts in the worst second", control.WorstSecond(control.Length)),
            new("control: p99, ms", control.P99Millis),
            new("control: longest stop of writes, ms", control.GapMillis.Max()),
            new("split: longest stop of the parent's writes, ms", split.GapMillis[0], AtMost: 200),
            new("split: longest stop of the child's writes, ms", split.GapMillis[1], AtMost: 200),
            new("split: worst second to the control's", split.WorstSecondTo(control), AtLeast: 0.7),
            new("move: worst second to the control's", move.WorstSecondTo(control), AtLeast: 0.7),
            new("move: MB/s", move.Rate),
            new("rebuild while idle: MB/s", idleRate, AtLeast: 100),
            new("rebuild under load: MB/s", rebuild.Rate),
            new("rebuild under load: p99 to the control's", rebuild.P99Millis / control.P99Millis, AtMost: 3),
            new("large shard: failed puts", control.Failures + move.Failures + rebuild.Failures + split.Failures, AtMost: 0),
        ];

        static TimeSpan Max(TimeSpan one, TimeSpan other) => one > other ? one : other;
    }

    /// <summary>It is faster to fill one replica and copy it than to fill three.</summary>
    private async Task FillAsync()
    {
        progress.Step($"filling a shard with {settings.ShardMebibytes} MiB");
        await LoadRun.FillAsync(_load.FillPlan([await LeaderAsync()]), progress.Detail, stop);
        await steering.ConfigureAsync(new ConfigRequest(Replicas: 3));
        await steering.AskAsync("copies", client => client.GetShardAsync(Shard), now => now is { Replicas.Count: 3, Operation: null });
        await steering.WaitForQuietAsync(cluster.Nodes);
    }

    /// <summary>Half of the clients write to each half of the hashes. They leave the large values alone.</summary>
    private async Task<Watched> WatchAsync(string step, Func<Task<double>> change, TimeSpan atLeast)
    {
        progress.Step(step);
        AcknowledgementLog log = new(2, 2);
        Tally tally = new();
        LoadPlan plan = _load.PutPlan([await LeaderAsync()], ranges: 2, settings.Clients, settings.Rate) with { Seed = ++_seed };
        await using Load load = Load.Start(plan, log);
        await steering.WaitAsync("the first writes", () => Task.FromResult(log.HasSucceededSince([0, 1], 0)));
        await load.WaitAsync(s_second, _ => { }, stop); // The start of a load is no part of what is watched.
        load.CountInto(tally);
        long from = Stopwatch.GetTimestamp();
        double rate = await change();
        await load.WaitAsync(atLeast - Stopwatch.GetElapsedTime(from), _ => { }, stop);
        long to = Stopwatch.GetTimestamp();
        await load.StopAsync();
        long[][] times = [log.Of(0), log.Of(1)];
        return new Watched(
            rate, [.. times.SelectMany(half => half)], from, to, tally.Puts.PercentileMicros(0.99) / 1e3,
            [.. times.Select(half => LargeLoad.GapMillis(half, from, to))], tally.Failures, tally.Operations);
    }

    private async Task<double> RebuildAsync()
    {
        double rate = await RateOfAsync(await KillFollowerAsync());
        await steering.StartAsync(cluster.Nodes.First(node => !node.IsRunning));
        return rate;
    }

    /// <summary>Returns the repair as soon as the controller has begun it.</summary>
    private async Task<OperationInfo> KillFollowerAsync()
    {
        ulong last = (await steering.AskAsync("the operations", client => client.ListOperationsAsync())).Operations[^1].Id;
        await FollowerOf(await LookAsync()).KillAsync();
        return (await steering.AskAsync("a repair", client => client.ListOperationsAsync(), list => list.Operations.Any(IsRepair)))
            .Operations.First(IsRepair);

        bool IsRepair(OperationInfo operation) => operation.Id > last && operation.Shard == Shard;
    }

    private async Task<double> MoveAsync()
    {
        ShardInfo shard = await LookAsync();
        MoveRequest move = new(FollowerOf(shard).Name, cluster.Nodes.First(node => !Steering.VotesOn(shard, node)).Name);
        return await RateOfAsync(await steering.AskAsync("a move", client => client.MoveShardAsync(Shard, move)));
    }

    private async Task<double> SplitAsync() =>
        await RateOfAsync(await steering.AskAsync("a split", client => client.SplitShardAsync(Shard, new SplitRequest(Confirm: true))));

    /// <summary>MB/s of the filled values, from the controller's decision until it has recorded the end.</summary>
    private async Task<double> RateOfAsync(OperationInfo begun) =>
        _load.FilledBytes / LargeLoad.DurationOf(await steering.EndOfAsync(begun)).TotalMicroseconds;

    private async Task<HarnessNode> LeaderAsync()
    {
        ShardInfo shard = await LookAsync();
        return cluster.Nodes.First(node => node.Name == shard.Leader);
    }

    private Task<ShardInfo> LookAsync() => steering.AskAsync("a leader", client => client.GetShardAsync(Shard), now => now.Leader != null);

    private HarnessNode FollowerOf(ShardInfo shard) =>
        cluster.Nodes.Last(node => node.Name != shard.Leader && Steering.VotesOn(shard, node));

    /// <param name="GapMillis">Of the lower and of the upper half.</param>
    private sealed record Watched(
        double Rate, long[] Acknowledged, long From, long To, double P99Millis, double[] GapMillis, long Failures, long Puts)
    {
        public TimeSpan Length => Stopwatch.GetElapsedTime(From, To);

        public double WorstSecond(TimeSpan within) => Changes.WorstSecond.Of(
            Acknowledged, From, Math.Min(To, From + (long)(within.TotalSeconds * Stopwatch.Frequency)), Stopwatch.Frequency);

        public double WorstSecondTo(Watched control) => WorstSecond(Length) / control.WorstSecond(Length);
    }
}
