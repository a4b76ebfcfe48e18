using System.Collections.Immutable;
using RaftKv.Bench;
using RaftKv.Bench.Meters;
using RaftKv.Shardctl.Bench.Servers;

namespace RaftKv.Shardctl.Bench.Suites;

/// <summary>One client reads many keys by their prefix, again and again: how long that takes, and how much memory the leader needs.</summary>
internal static class PrefixSuite
{
    public const string Name = "prefix";

    public static async Task<BenchOutput> RunAsync(CompareSettings settings, StepProgress progress, CancellationToken cancellation)
    {
        await using BenchCluster? etcd = settings.NewEtcd();
        await using RaftKvCluster raftKv = settings.NewRaftKv(shards: 1);
        BenchCluster[] clusters = etcd is null ? [raftKv] : [etcd, raftKv];
        LoadPlan plan = Loads.Filling(settings.PrefixKeys);
        BenchRounds rounds = new(settings, progress, cancellation);
        await rounds.StartAsync(clusters);
        foreach (BenchCluster cluster in clusters) await rounds.FillAsync(cluster, plan);
        Dictionary<BenchCluster, List<PrefixRoundOutput>> measured = clusters.ToDictionary(cluster => cluster, _ => new List<PrefixRoundOutput>());
        foreach ((int round, BenchCluster cluster) in settings.Turns(clusters))
        {
            progress.Step($"round {round} of {settings.Rounds}: {cluster.Name}");
            await rounds.SwitchToAsync(cluster);
            measured[cluster].Add(await MeasureAsync(await cluster.LeaderAsync(cancellation), plan, settings, cancellation));
        }

        return Report(plan, measured[raftKv], etcd is null ? null : measured[etcd]);
    }

    internal static BenchOutput Report(LoadPlan plan, IReadOnlyList<PrefixRoundOutput> raftKv, IReadOnlyList<PrefixRoundOutput>? etcd)
    {
        string title = $"{plan.Keys} keys with values of {plan.ValueBytes} bytes in one range over gRPC, one client, at the leader";
        PrefixOutput own = Summarise(CompareSettings.RaftKv, raftKv);
        if (etcd is null) return new BenchOutput(Name, title, [], Prefix: [own]);
        PrefixOutput other = Summarise(Peer.Etcd, etcd);
        SpreadOutput speed = SpreadOutput.OfRatios(etcd, raftKv, round => round.MeanMicros)!;
        double memory = (double)own.PeakResidentBytes / other.PeakResidentBytes;
        ImmutableArray<FindingOutput> findings =
        [
            new("speed to etcd's", speed.Median, "≥ 1", speed.Median >= 1),
            new("the leader's peak of resident memory to etcd's", LoadOutput.Round(memory), "≤ 1", memory <= 1),
        ];
        return new BenchOutput(Name, title, findings, Prefix: [other, own with { Ratio = speed }]);
    }

    private static PrefixOutput Summarise(string system, IReadOnlyList<PrefixRoundOutput> rounds) => new(
        system, SpreadOutput.Of(rounds, round => round.MeanMicros), Ratio: null,
        rounds[0].ResidentBeforeBytes, rounds.Max(round => round.PeakResidentBytes), [.. rounds]);

    private static async Task<PrefixRoundOutput> MeasureAsync(BenchServer leader, LoadPlan plan, CompareSettings settings, CancellationToken cancellation)
    {
        using PrefixReader reader = new();
        long before = ProcessMemory.Read(leader.ProcessId).ResidentBytes;
        List<double> micros = [];
        await CostRounds.RepeatAsync(ReadAsync, settings.WarmUp);
        await CostRounds.RepeatAsync(async () => micros.Add((await ReadAsync()).TotalMicroseconds), settings.Duration);
        return new PrefixRoundOutput(micros.Count, LoadOutput.Round(micros.Average()), before, ProcessMemory.Read(leader.ProcessId).PeakResidentBytes);

        Task<TimeSpan> ReadAsync() => reader.ReadAsync(leader.Endpoint, plan, cancellation);
    }
}
