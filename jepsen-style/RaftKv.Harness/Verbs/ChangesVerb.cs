using System.CommandLine;
using System.Globalization;
using RaftKv.Bench;
using RaftKv.Bench.Meters;
using RaftKv.Contracts;
using RaftKv.Contracts.Admin;
using RaftKv.Harness.Changes;
using RaftKv.Harness.Cluster;
using RaftKv.Harness.Faults;
using RaftKv.Harness.Plans;
using RaftKv.Harness.Runs;

namespace RaftKv.Harness.Verbs;

/// <summary><c>jepsen-style changes</c>: measures what clients notice of splits, merges, moves and rebuilds.</summary>
internal static class ChangesVerb
{
    private static readonly TimeSpan s_clusterTimeout = TimeSpan.FromMinutes(30);

    public static Command Create(Screen screen)
    {
        Option<int?> rounds = RunVerb.Number("--rounds", "Number of rounds, each on new clusters. [default: 3]");
        Option<int?> size = RunVerb.Amount(
            "--shard-mib", "Size of the large shard in MiB; 0 skips that test. [default: 1024]", Quantity.Bytes, Limits.Mebi);
        Option<int?> changes = RunVerb.Number("--changes", "Number of changes to small shards; 0 skips that test. [default: 1000]");
        Option<int?> mergeSize = RunVerb.Amount(
            "--merge-mib", "Size of each shard that merges in MiB; 0 skips that test. [default: 256]", Quantity.Bytes, Limits.Mebi);
        Option<int?> mergeRate = RunVerb.Number("--merge-rate", "Puts per second on the two shards that merge. [default: 2000]");
        Option<int?> clients = RunVerb.Number("--clients", "Number of clients, each with one request in flight. [default: 64]");
        Option<int?> rate = RunVerb.Number("--rate", "Puts per second on the large shard; 0 means no limit. [default: 0]");
        Option<int?> seconds = RunVerb.Amount(
            "--seconds", "How long to observe the split. The control run lasts at least as long. [default: 30]", Quantity.Millis,
            Quantity.Second);
        Option<string> output = new("--out")
        {
            Description = "Directory for the nodes' data and logs.",
            HelpName = "DIR",
            DefaultValueFactory = _ => "out/changes",
        };
        Command command = new("changes", "Measure how splits, merges, moves and rebuilds affect clients. A round takes about ten minutes.")
        {
            rounds, size, changes, mergeSize, mergeRate, clients, rate, seconds, output,
        };
        command.SetAction((result, _) =>
        {
            ChangesSettings settings = new(
                Value(size, 1024, 0, 16_384), Value(clients, 64, 2, 1_000), Value(rate, 0, 0, 1_000_000),
                TimeSpan.FromSeconds(Value(seconds, 30, 1, 300)),
                Value(changes, 1000, 0, 5_000), Value(mergeSize, 256, 0, 4_096), Value(mergeRate, 2_000, 1, 1_000_000),
                NodeProgramFile.Find(Environment.GetEnvironmentVariable(NodeProgramFile.Variable)),
                Path.GetFullPath(Path.Combine(result.GetValue(output)!, $"{DateTime.UtcNow:yyyyMMdd-HHmmss}-{Environment.ProcessId}")));
            return RunAsync(screen, settings, Value(rounds, 3, 1, 100));

            int Value(Option<int?> option, int usual, int least, int most) =>
                Bounds.Check(option.Name, result.GetValue(option) ?? usual, least, most);
        });
        return command;
    }

    private static async Task<int> RunAsync(Screen screen, ChangesSettings settings, int rounds)
    {
        if (settings is { ShardMebibytes: 0, Changes: 0, MergeMebibytes: 0 })
            throw new CommandException(ExitCode.Usage, "--shard-mib 0, --changes 0 and --merge-mib 0 leave nothing to measure");
        RunFiles.MakeDirectory(settings.Directory);
        if (BlockDevice.Under(settings.Directory).IsInMemory)
            throw new CommandException(ExitCode.Usage, $"--out: {settings.Directory} is in memory, where a sync costs nothing");
        using StopSignals signals = new();
        List<Figure> figures = [];
        try
        {
            for (int round = 1; round <= rounds; round++)
            {
                if (settings.ShardMebibytes > 0) await MeasureAsync($"large-{round}", LargeAsync);
                if (settings.Changes > 0) await MeasureAsync($"many-{round}", ManyAsync);
                if (settings.MergeMebibytes > 0) await MeasureAsync($"merge-{round}", MergeAsync);
            }

            return ExitCode.Valid;
        }
        catch (Exception failure) when (failure is OperationCanceledException or TimeoutException or LoadException or NodeDiedException)
        {
            string why = signals.Stop.IsCancellationRequested ? "stopped" : failure.Message;
            throw new CommandException(ExitCode.Unknown, $"{why}; the nodes' logs are in {settings.Directory}");
        }
        finally
        {
            if (figures.Count > 0) screen.Table(["figure", "each round", "goal"], [.. figures.GroupBy(figure => figure.Name).Select(Row)]);
        }

        async Task MeasureAsync(string name, Func<string, StepProgress, Task<Figure[]>> part) =>
            figures.AddRange(await screen.WithSpinnerAsync(name, spinner => part(name, new StepProgress(screen, spinner))));

        Task<Figure[]> LargeAsync(string name, StepProgress progress) => WithClusterAsync(
            settings, name, LargeShard.Nodes, shards: 1, replicas: 1,
            (cluster, steering) => new LargeShard(settings, cluster, steering, progress, signals.Stop).RunAsync(), signals.Stop);

        Task<Figure[]> ManyAsync(string name, StepProgress progress) => WithClusterAsync(
            settings, name, ManyChanges.Nodes, ManyChanges.Shards, replicas: 3,
            (cluster, steering) => new ManyChanges(settings, cluster, steering, progress, signals.Stop).RunAsync(), signals.Stop);

        Task<Figure[]> MergeAsync(string name, StepProgress progress) => WithClusterAsync(
            settings, name, LargeMerge.Nodes, LargeMerge.Shards, replicas: 3,
            (cluster, steering) => new LargeMerge(settings, cluster, steering, progress, signals.Stop).RunAsync(), signals.Stop);
    }

    /// <summary>
    /// Measures on a new cluster, and keeps only its logs. The cluster has no proxies, which would compete for the processors, and its
    /// controller starts nothing but repairs.
    /// </summary>
    private static async Task<Figure[]> WithClusterAsync(
        ChangesSettings settings, string name, int nodes, int shards, int replicas,
        Func<TestedCluster, Steering, Task<Figure[]>> measure, CancellationToken stop)
    {
        DirectoryInfo directory = Directory.CreateDirectory(Path.Combine(settings.Directory, name));
        using CancellationTokenSource end = CancellationTokenSource.CreateLinkedTokenSource(stop);
        end.CancelAfter(s_clusterTimeout);
        try
        {
            await using TestedCluster cluster = await TestedCluster.StartAsync(
                RunPlan.Of("changes") with { Nodes = nodes, Shards = shards, Replicas = replicas }, settings.NodeProgram,
                directory.FullName, FaultNeeds.Nothing, MadeThings.Begin($"{Environment.ProcessId}-changes"), stop, isDirect: true,
                startTimeout: s_clusterTimeout);
            cluster.StopTimeout = TimeSpan.Zero; // The data is deleted, so the nodes need not flush it.
            using Steering steering = new(cluster.Nodes, TimeSpan.Zero, end.Token);
            await steering.ConfigureAsync(new ConfigRequest(MaxShardBytes: 1L << 40, SplitLoad: 1_000_000_000, Balance: false));
            await steering.SettleAsync();
            return await measure(cluster, steering);
        }
        finally
        {
            foreach (DirectoryInfo data in directory.GetDirectories().SelectMany(node => node.GetDirectories(TestedCluster.Data)))
                data.Delete(recursive: true);
        }
    }

    private static Cell[] Row(IGrouping<string, Figure> rounds)
    {
        Figure first = rounds.First();
        string? goal = first.AtLeast is { } least ? $"≥ {Text(least)}" : first.AtMost is { } most ? $"≤ {Text(most)}" : null;
        int missed = rounds.Count(figure => figure.IsMissed);
        Cell verdict = missed == 0 ? new($"{goal}: reached", "green") : new($"{goal}: missed in {missed} of {rounds.Count()}", "red");
        return [first.Name, string.Join("  ", rounds.Select(figure => Text(figure.Value))), goal is null ? "" : verdict];
    }

    private static string Text(double value) => value.ToString(value < 10 ? "0.##" : "0", CultureInfo.InvariantCulture);
}
