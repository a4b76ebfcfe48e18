using System.Collections.Immutable;
using System.Text.Json.Nodes;
using RaftKv.Bench;
using RaftKv.Shardctl.Bench.Backups;
using RaftKv.Shardctl.Bench.Servers;

namespace RaftKv.Shardctl.Bench.Suites;

/// <summary>Backups with their default settings beside clients that put as fast as they can. The backup reads from the leader.</summary>
internal static class BackupLoadSuite
{
    public const string Name = "backup-load";
    private const double LeastThroughput = 0.8, MaxBehindSeconds = 15;

    /// <summary>What the agent takes for a log and for its start, with some time to spare.</summary>
    private static readonly TimeSpan LogTime = TimeSpan.FromSeconds(11), StartTime = TimeSpan.FromSeconds(8);

    public static async Task<BenchOutput> RunAsync(CompareSettings settings, StepProgress progress, CancellationToken cancellation)
    {
        (BackupTools tools, SampleData data) = (new(settings, progress, cancellation), SampleData.Usual(settings));
        await using RaftKvCluster cluster = settings.NewRaftKv(shards: 1);
        string file = tools.WriteBackup(data);
        progress.Step("restoring it");
        await tools.RestoreAsync(cluster, file);
        BenchRounds rounds = new(settings, progress, cancellation);
        await rounds.StartAsync(cluster);

        BenchCase alone = Loads.Of(cluster, settings.Choice.Shapes(64)).First();
        BenchCase beside = alone with { Load = $"{alone.Load}, beside a base", ComparedWith = alone, Run = BesideBasesAsync };
        ImmutableArray<CaseOutput> cases = await rounds.RunAsync([alone, beside]);

        progress.Step($"{alone.Load}, beside 'backup run'");
        double[] behind = await BehindAsync(settings, await cluster.LeaderAsync(cancellation), alone.Plan, progress, cancellation);
        return new BenchOutput(
            Name, $"puts to three nodes that hold {data}; {SampleData.Origin}",
            [Findings.Throughput(cases[1], LeastThroughput), Findings.AtMost("the most that 'backup run' was behind, s", behind.Max(), MaxBehindSeconds)],
            cases, Figures: [new("behind just before a log is saved, s", cluster.Name, SpreadOutput.Of(behind[..^1], seconds => seconds))]);

        Task<LoadResult> BesideBasesAsync(LoadPlan plan) =>
            rounds.RunBesideAsync(cluster, plan, BackupTools.Shardctl, ["backup", "save", file, "--endpoints", plan.Endpoints[0].Address]);
    }

    /// <summary>
    /// Runs an agent from its start, so also during its first base. Returns the age of the newest saved point just before each further log
    /// was saved, and then at the end.
    /// </summary>
    private static async Task<double[]> BehindAsync(
        CompareSettings settings, BenchServer leader, LoadPlan plan, StepProgress progress, CancellationToken cancellation)
    {
        string output = Path.Combine(settings.Directory, "agent.log"), folder = Path.Combine(settings.Directory, "backups");
        string[] command = [BackupTools.Shardctl.Name, "backup", "run", folder, "--endpoints", leader.Endpoint.Address, "-o", "json"];
        await using BenchServer agent = new("the backup's agent", leader.Endpoint, output, () => LoggedProcess.Start(output, command));
        await using Load load = Load.Start(plan with { Endpoints = [leader.Endpoint], Seed = settings.Seed });
        agent.Start();
        await load.WaitAsync(StartTime + ((settings.Rounds + 1) * LogTime), left => progress.Detail($"{left} s left"), cancellation);
        agent.FailIfEnded();
        await agent.KillAsync();
        DateTimeOffset end = DateTimeOffset.UtcNow;

        JsonNode[] told = [.. File.ReadLines(output).Select(line => JsonNode.Parse(line)!)], logs = [.. told.Where(one => (string?)one["event"] == "log")];
        if (told.FirstOrDefault(one => (string?)one["event"] is "gap" or "warning") is { } trouble)
            throw new LoadException($"{agent.Name} says: {trouble["message"]}");
        if (logs.Length == 0) throw new LoadException($"{agent.Name} has saved no log");
        IEnumerable<DateTimeOffset> nextSaved = logs.Skip(1).Select(log => (DateTimeOffset)log["time"]!).Append(end);
        return [.. logs.Zip(nextSaved, (log, next) => LoadOutput.Round((next - (DateTimeOffset)log["saved"]!["point"]!["time"]!).TotalSeconds))];
    }
}
