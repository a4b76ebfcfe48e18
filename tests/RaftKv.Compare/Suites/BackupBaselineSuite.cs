using System.Collections.Immutable;
using RaftKv.Bench;
using RaftKv.Comparisons.Backups;
using RaftKv.Comparisons.Servers;
using RaftKv.Contracts;

namespace RaftKv.Comparisons.Suites;

/// <summary>Compares the backups of this build with those of a baseline, each taken by its own shardctl from its own nodes.</summary>
internal sealed class BackupBaselineSuite(CompareSettings settings, StepProgress progress, CancellationToken cancellation)
{
    public const string OfColdStore = "backup-cold",
        OfTail = "backup-tail";
    private const int DelayMicros = 1000;

    /// <summary>A base does not yield to so few puts.</summary>
    private const int FewClients = 30,
        FewPutsPerSecond = 300;
    private static readonly TimeSpan RestTimeout = TimeSpan.FromMinutes(1);

    private readonly SampleData _data = SampleData.Mixed(settings);
    private readonly Side _own = new(CompareSettings.RaftKv, settings, new(settings, progress, cancellation));
    private readonly Side _baseline = new(
        BaselineSuite.Name,
        BaselineSuite.SettingsOf(settings)!,
        new(settings, progress, cancellation) { Program = BaselineShardctl }
    );

    private static Tool BaselineShardctl =>
        BackupTools.Shardctl with
        {
            Name = Path.Combine(Path.GetDirectoryName(Path.GetFullPath(BaselineSuite.Program!))!, "shardctl"),
        };

    public static string? WhyMissing() =>
        BaselineSuite.WhyMissing()
        ?? (File.Exists(BaselineShardctl.Name) ? null : $"put the baseline's shardctl beside its node, at {BaselineShardctl.Name}");

    public async Task<BenchOutput> RunColdAsync()
    {
        using SlowDisk disk = new();
        string[] preload = await disk.CompileAsync(settings.Directory, seesReads: true, cancellation);
        await using LimitedNode own = NodeOf(_own),
            baseline = NodeOf(_baseline);
        (Side Side, LimitedNode Node, List<ColdRound> Rounds)[] sides = [(_baseline, baseline, []), (_own, own, [])];
        foreach (var (side, node, _) in sides)
        {
            await node.StartAsync(cancellation);
            await side.Tools.PutAsync(node.Server, _data);
            await node.Server.TerminateAsync().WaitAsync(cancellation);
        }

        foreach (var (round, (side, node, rounds)) in settings.Turns(sides))
        {
            progress.Step($"round {round} of {settings.Rounds}: {side.Name}");
            await node.StartAsync(cancellation);
            await node.Server.RestAsync(RestTimeout, settings.Warn, cancellation);
            await SlowDisk.EvictAsync(node.Place.Directory, cancellation);
            disk.SetDelay(DelayMicros);
            disk.TakeCounts();
            ToolRun save = await side.Tools.SaveAsync(node.Server, _data, side.File);
            rounds.Add(new ColdRound(_data.MeanBytes / Limits.Mebi / save.Seconds, disk.TakeCounts().DiskReads, save.PeakBytes));
            disk.SetDelay(0);
            await node.Server.TerminateAsync().WaitAsync(cancellation);
        }

        FigureOutput[] rate = PairOf("save, MiB/s", round => round.MebibytesPerSecond);
        return new BenchOutput(
            OfColdStore,
            $"{_data} on {_data.Shards} shards of one node, with an empty page cache and 1 ms more for each disk read",
            Figures:
            [
                .. rate,
                .. PairOf("disk reads per MiB", round => round.DiskReads / (_data.MeanBytes / Limits.Mebi)),
                .. PairOf("save, peak MiB", round => (double)round.PeakBytes / Limits.Mebi),
            ]
        );

        LimitedNode NodeOf(Side side) =>
            new(
                side.Name,
                settings.Directory,
                [.. preload, side.Settings.NodeProgram, "--memory-bytes", "1GiB", "--initial-shards", $"{_data.Shards}", "--replicas", "1"]
            );

        FigureOutput[] PairOf(string name, Func<ColdRound, double?> figure) =>
            FigureOutput.Pair(name, (_own.Name, sides[1].Rounds), (_baseline.Name, sides[0].Rounds), figure);
    }

    public async Task<BenchOutput> RunTailAsync()
    {
        await using RaftKvCluster own = ClusterOf(_own),
            baseline = ClusterOf(_baseline);
        BenchRounds rounds = new(settings, progress, cancellation);
        foreach (RaftKvCluster cluster in (RaftKvCluster[])[baseline, own])
        {
            await rounds.StartAsync(cluster);
            await _own.Tools.PutAsync(cluster.Servers[0], _data);
        }

        ImmutableArray<CaseOutput> cases = await rounds.RunAsync(SideBySide.Pair(LoadsOf(_baseline, baseline), LoadsOf(_own, own)));
        return new BenchOutput(
            OfTail,
            $"puts beside repeated backups with default options, from three nodes with {_data} on {_data.Shards} shards",
            cases
        );

        RaftKvCluster ClusterOf(Side side) => side.Settings.NewRaftKv(_data.Shards, side.Name);

        IEnumerable<BenchCase> LoadsOf(Side side, RaftKvCluster cluster)
        {
            string[] save = ["backup", "save", side.File, "--endpoints", string.Join(',', cluster.Nodes.Select(one => one.Client.Address))];
            BenchCase saturated = Loads.Spread(cluster, settings.Choice.Shapes(64)).First() with
            {
                Run = plan => rounds.RunBesideAsync(cluster, plan, side.Tools.Program, save),
            };
            LoadPlan paced = Loads.Own(cluster.OwnProtocol, FewClients) with { Pace = TimeSpan.FromSeconds(FewClients) / FewPutsPerSecond };
            return [saturated with { Load = $"{FewPutsPerSecond} puts/s", Plan = paced }, saturated];
        }
    }

    private sealed record Side(string Name, CompareSettings Settings, BackupTools Tools)
    {
        /// <summary>Each side has its own, because a backup does not replace that of another cluster.</summary>
        public string File => Path.Combine(Settings.Directory, $"{Name}.rkb");
    }

    private sealed record ColdRound(double MebibytesPerSecond, long DiskReads, long PeakBytes);
}
