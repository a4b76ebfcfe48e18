using RaftKv.Bench.Meters;
using RaftKv.Shardctl.Bench.Servers;

namespace RaftKv.Shardctl.Bench.Suites;

/// <summary>What fresh clusters without clients use: RaftKv with 64 shards, then the peer.</summary>
internal static class IdleSuite
{
    public const string Name = "idle";
    private const int Shards = 64;
    private const double MaxCoreShare = 0.02;
    private const long MaxResidentBytes = 200 * 1024 * 1024;

    public static async Task<BenchOutput> RunAsync(CompareSettings settings, StepProgress progress, CancellationToken cancellation)
    {
        (IdleOutput raftKv, IdleOutput? peer) = await SideBySide.OneByOneAsync(
            settings.NewRaftKv(Shards), settings.NewPeer, cluster => MeasureAsync(cluster, settings, progress, cancellation));
        double? resident = raftKv.Servers.Max(server => server.ResidentBytes);
        return new BenchOutput(
            Name, "fresh and idle, three nodes",
            [
                Findings.Below($"share of a core, {Shards} shards", raftKv.CoreShare, MaxCoreShare),
                new FindingOutput($"largest node resident, {Shards} shards, MiB", LoadOutput.Round(resident / 1024 / 1024 ?? double.NaN), "< 200", resident < MaxResidentBytes),
            ],
            Idle: peer is null ? [raftKv] : [raftKv, peer]);
    }

    private static async Task<IdleOutput> MeasureAsync(
        BenchCluster cluster, CompareSettings settings, StepProgress progress, CancellationToken cancellation)
    {
        progress.Step($"{cluster.Name}: starting");
        await cluster.StartAsync(cancellation);
        progress.Step($"{cluster.Name}: leaving it alone for {settings.IdleTime.TotalSeconds} s");
        await Task.Delay(settings.IdleTime, cancellation);
        progress.Step($"{cluster.Name}: watching it for {settings.IdleTime.TotalSeconds} s");
        ProcessMeter processes = new([.. cluster.Servers.Select(server => server.ProcessId)]);
        (IReadOnlyList<ServerUse> uses, _) = await WatchAsync(processes, settings, cancellation);
        double cpuMicros = uses.Sum(use => use.CpuMicros ?? 0);
        // Ask what they allocate only now, because a server that answers is not idle.
        progress.Step($"{cluster.Name}: asking what it allocates in {settings.IdleTime.TotalSeconds} s");
        (uses, string? gc) = await WatchAsync(cluster.Meter, settings, cancellation);
        return new IdleOutput(
            cluster.Name, cluster is RaftKvCluster ? Shards : 1, settings.IdleTime.TotalSeconds,
            LoadOutput.Round(cpuMicros / settings.IdleTime.TotalMicroseconds), [.. uses.Select(use => UseOutput.Of(use, 0))],
            [.. uses.Select(use => LoadOutput.Round(use.AllocatedBytes / settings.IdleTime.TotalSeconds))], gc);
    }

    /// <summary>Measures what is used in the idle time, and reads how the garbage collector is set up.</summary>
    private static async Task<(IReadOnlyList<ServerUse> Uses, string? Gc)> WatchAsync(IServerMeter meter, CompareSettings settings, CancellationToken cancellation)
    {
        IReadOnlyList<ServerSample> before = await meter.SampleAsync(cancellation);
        await Task.Delay(settings.IdleTime, cancellation);
        IReadOnlyList<ServerSample> after = await meter.SampleAsync(cancellation);
        return (ServerUse.Between(before, after), after[0].Gc);
    }
}
