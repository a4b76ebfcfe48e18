using RaftKv.Shardctl.Bench.Backups;
using RaftKv.Shardctl.Bench.Servers;

namespace RaftKv.Shardctl.Bench.Suites;

/// <summary>
/// Time, memory and size of backups. A round restores one server from a file, starts it, reads a key, and saves the file for the next round.
/// </summary>
internal static class BackupSuite
{
    public const string Name = "backup", OfOrdered = "backup-ordered";
    public const string OfManyKeys = "backup-keys", OfGibibyte = "backup-gib", OfGrowth = "backup-growth";
    private const string Setting = $"one server, no limit on the rate; {SampleData.Origin}";
    private const double Mebi = 1024 * 1024, MaxMebibytes = 512;

    private static readonly Figure s_file = new("file, MiB", round => round.FileBytes / Mebi);
    private static readonly Figure s_save = new("save, s", round => round.Save.Seconds);
    private static readonly Figure s_savePeak = new("save, peak MiB", round => round.Save.PeakBytes / Mebi);
    private static readonly Figure s_restore = new("restore, s", round => round.Restore.Seconds);
    private static readonly Figure s_restorePeak = new("restore, peak MiB", round => round.Restore.PeakBytes / Mebi);
    private static readonly Figure s_read = new("from the file to the first read, s", round => round.Restore.Seconds + round.StartSeconds);
    private static readonly Figure[] s_all =
    [
        s_file, s_save, new("save, CPU s with the server's", round => round.Save.CpuSeconds + round.SaveCpuSeconds), s_savePeak,
        s_restore, new("restore, CPU s", round => round.Restore.CpuSeconds), s_restorePeak,
        s_read, new("from the file to the first read, CPU s", round => round.Restore.CpuSeconds + round.StartCpuSeconds),
    ];

    public static Task<BenchOutput> RunAsync(CompareSettings settings, StepProgress progress, CancellationToken cancellation) =>
        RunBesideEtcdAsync(Name, SampleData.Usual(settings), settings, progress, cancellation);

    public static Task<BenchOutput> RunOrderedAsync(CompareSettings settings, StepProgress progress, CancellationToken cancellation) =>
        RunBesideEtcdAsync(OfOrdered, SampleData.Usual(settings) with { IsOrdered = true }, settings, progress, cancellation);

    public static Task<BenchOutput> RunManyKeysAsync(CompareSettings settings, StepProgress progress, CancellationToken cancellation) =>
        RunAloneAsync(OfManyKeys, new SampleData(settings.Scaled(2_000_000), 100), maxSeconds: 30, settings, progress, cancellation);

    public static Task<BenchOutput> RunGibibyteAsync(CompareSettings settings, StepProgress progress, CancellationToken cancellation) =>
        RunAloneAsync(OfGibibyte, new SampleData(settings.Scaled(1024 * 1024), 1024), maxSeconds: 60, settings, progress, cancellation);

    public static Task<BenchOutput> RunGrowthAsync(CompareSettings settings, StepProgress progress, CancellationToken cancellation)
    {
        BackupTools tools = new(settings, progress, cancellation);
        SampleData small = SampleData.Usual(settings), large = small with { Keys = 10 * small.Keys };
        return CompareAsync(
            OfGrowth, $"{large} beside a tenth of them, {Setting}", settings, progress, SideOf(large), SideOf(small),
            (s_save, 12), (s_restore, 12), (s_read, 12), (s_savePeak, 1.2), (s_restorePeak, 1.2));

        Side SideOf(SampleData data)
        {
            string file = tools.WriteBackup(data);
            return new($"{data.Keys} keys", () => tools.RaftKvRoundAsync(data, file));
        }
    }

    private static async Task<BenchOutput> RunBesideEtcdAsync(
        string name, SampleData data, CompareSettings settings, StepProgress progress, CancellationToken cancellation)
    {
        BackupTools tools = new(settings, progress, cancellation);
        Peer etcd = tools.RequireEtcd(name);
        string file = tools.WriteBackup(data), snapshot = await tools.ConvertForEtcdAsync(file);
        return await CompareAsync(
            name, $"{data} in {(data.IsOrdered ? "ascending" : "random")} order, {Setting}, which 'backup to-etcd' converts for etcd",
            settings, progress,
            new(CompareSettings.RaftKv, () => tools.RaftKvRoundAsync(data, file)), new(etcd.Name, () => tools.EtcdRoundAsync(data, snapshot)),
            (s_file, 0.5), (s_read, 1));
    }

    private static async Task<BenchOutput> RunAloneAsync(
        string name, SampleData data, double maxSeconds, CompareSettings settings, StepProgress progress, CancellationToken cancellation)
    {
        BackupTools tools = new(settings, progress, cancellation);
        string file = tools.WriteBackup(data);
        Side own = new(CompareSettings.RaftKv, () => tools.RaftKvRoundAsync(data, file));
        await TakeTurnsAsync(settings, progress, own);
        (Figure Figure, double Most)[] goals = [(s_save, maxSeconds), (s_restore, maxSeconds), (s_savePeak, MaxMebibytes), (s_restorePeak, MaxMebibytes)];
        return new BenchOutput(
            name, $"{data}, {Setting}",
            [.. goals.Select(goal => Findings.AtMost(goal.Figure.Name, SpreadOutput.Of(own.Rounds, goal.Figure.Of)?.Median, goal.Most))],
            Figures: [.. s_all.Select(figure => new FigureOutput(figure.Name, own.Name, SpreadOutput.Of(own.Rounds, figure.Of)))]);
    }

    /// <param name="goals">The highest ratios that are good.</param>
    private static async Task<BenchOutput> CompareAsync(
        string name, string title, CompareSettings settings, StepProgress progress, Side own, Side other, params (Figure Figure, double Most)[] goals)
    {
        await TakeTurnsAsync(settings, progress, other, own);
        return new BenchOutput(
            name, title,
            [.. goals.Select(goal => Findings.AtMost($"{goal.Figure.Name}: ratio to {other.Name}", PairOf(goal.Figure)[^1].Ratio?.Median, goal.Most))],
            Figures: [.. s_all.SelectMany(PairOf)]);

        FigureOutput[] PairOf(Figure figure) => FigureOutput.Pair(figure.Name, (own.Name, own.Rounds), (other.Name, other.Rounds), figure.Of);
    }

    private static async Task TakeTurnsAsync(CompareSettings settings, StepProgress progress, params Side[] sides)
    {
        foreach ((int round, Side side) in settings.Turns(sides))
        {
            progress.Step($"round {round} of {settings.Rounds}: {side.Name}");
            side.Rounds.Add(await side.Run());
        }
    }

    private sealed record Figure(string Name, Func<BackupRound, double?> Of);

    private sealed record Side(string Name, Func<Task<BackupRound>> Run)
    {
        public List<BackupRound> Rounds { get; } = [];
    }
}
