using System.Diagnostics;
using System.Text.Json.Nodes;
using RaftKv.Bench;
using RaftKv.Bench.Costs;
using RaftKv.Bench.Meters;
using RaftKv.Comparisons.Servers;
using RaftKv.Shardctl.Playground;

namespace RaftKv.Comparisons.Backups;

/// <summary>One server was restored from a file, started, read, and saved to that file again.</summary>
/// <param name="Restore">All commands that it took.</param>
/// <param name="StartSeconds">From the start of the server to its first served read.</param>
/// <param name="StartCpuSeconds">What the server had used by then.</param>
/// <param name="SaveCpuSeconds">What the server used during the save.</param>
internal sealed record BackupRound(
    ToolRun Restore,
    double StartSeconds,
    double StartCpuSeconds,
    ToolRun Save,
    double SaveCpuSeconds,
    long FileBytes
);

/// <summary>Runs the programs that save and restore, each as a process of its own, as an operator does.</summary>
internal sealed class BackupTools(CompareSettings settings, StepProgress progress, CancellationToken cancellation)
{
    /// <summary>The highest that <c>backup save</c> takes. etcd has no limit either.</summary>
    private const string NoRateLimit = "1024GiB";
    private static readonly TimeSpan Patience = TimeSpan.FromMinutes(10);
    private static readonly TimeSpan LookInterval = TimeSpan.FromMilliseconds(20);

    /// <summary>The program in RAFTKV_SHARDCTL, or else the one that was built with this program.</summary>
    public static Tool Shardctl { get; } =
        new(Environment.GetEnvironmentVariable("RAFTKV_SHARDCTL") ?? Path.Combine(AppContext.BaseDirectory, "shardctl"), "raftkv");

    /// <summary>The shardctl that saves and restores.</summary>
    public Tool Program { get; init; } = Shardctl;

    /// <summary>Repeats a call until the server serves it.</summary>
    public static async Task UntilServedAsync(BenchServer server, Func<EtcdStore, Task> call, CancellationToken cancellation)
    {
        using EtcdStore store = new(server.Endpoint, cancellation);
        for (long start = Stopwatch.GetTimestamp(); ; await Task.Delay(LookInterval, cancellation))
        {
            try
            {
                await call(store);
                return;
            }
            catch (LoadException) when (Stopwatch.GetElapsedTime(start) < Patience)
            {
                server.FailIfEnded();
            }
        }
    }

    /// <summary>Returns the path of a backup with this data.</summary>
    public string WriteBackup(SampleData data)
    {
        progress.Step($"writing a backup of {data}");
        return data.WriteBackup(settings.Directory, settings.Seed, cancellation);
    }

    /// <summary>Puts the keys, and waits for the server to rest. A restore would lay them out better for a scan than clients do.</summary>
    public async Task PutAsync(BenchServer server, SampleData data)
    {
        progress.Step($"putting {data} to {server.Name}");
        using EtcdStore store = new(server.Endpoint, cancellation);
        ParallelOptions callers = new() { MaxDegreeOfParallelism = 128, CancellationToken = cancellation };
        await Parallel.ForAsync(0, data.Keys, callers, async (turn, _) => await data.PutAsync(store, turn, settings.Seed));
        await server.RestAsync(TimeSpan.FromMinutes(1), settings.Warn, cancellation);
    }

    /// <summary>Fills the directories of a cluster that has not started yet.</summary>
    /// <param name="options">They go to each command.</param>
    public async Task<ToolRun> RestoreAsync(RaftKvCluster cluster, string source, params string[] options)
    {
        (IReadOnlyList<PlaygroundNode> nodes, int shards) = (cluster.Nodes, cluster.Map.Shards.Length);
        string plan = Path.Combine(settings.Directory, "restore.json");
        string members = string.Join(',', nodes.Select(node => $"{node.Name}={node.AdvertisedPeer}"));
        ToolRun all = await Restore("plan", source, "--initial-cluster", members, "--replicas", $"{nodes.Count}", "--shards", $"{shards}");
        await File.WriteAllTextAsync(plan, all.Output, cancellation);
        foreach (PlaygroundNode node in nodes)
        {
            all = all.Then(await Restore("apply", plan, "--name", node.Name, "--data-dir", node.Directory));
        }
        return all;

        Task<ToolRun> Restore(params string[] words) => Program.MeasureAsync(["restore", .. words, .. options], cancellation);
    }

    /// <summary>Saves a server's keys without a limit on the rate. Throws <see cref="LoadException"/> unless all were saved.</summary>
    public async Task<ToolRun> SaveAsync(BenchServer server, SampleData data, string place, params string[] options)
    {
        ToolRun run = await Program.MeasureAsync(
            ["backup", "save", place, "--endpoints", server.Endpoint.Address, "--rate", NoRateLimit, "-o", "json", .. options],
            cancellation
        );
        long saved = (long)JsonNode.Parse(run.Output)!["keys"]!;
        return saved == data.Keys ? run : throw new LoadException($"the backup has {saved} keys in place of {data.Keys}");
    }

    /// <summary>Fills the directory of a single member that has not started yet.</summary>
    public Task<ToolRun> RestoreAsync(EtcdCluster cluster, string snapshot)
    {
        PlaygroundNode node = cluster.Nodes[0];
        string[] restore =
        [
            "snapshot",
            "restore",
            snapshot,
            "--name",
            node.Name,
            "--data-dir",
            EtcdCluster.DataDirectoryOf(node),
            "--initial-cluster",
            $"{node.Name}=http://{node.Peer}",
            "--initial-advertise-peer-urls",
            $"http://{node.Peer}",
        ];
        return BesideEtcd("etcdutl").MeasureAsync(restore, cancellation);
    }

    /// <summary>Returns the path of an etcd snapshot with the keys of this backup.</summary>
    public async Task<string> ConvertForEtcdAsync(string file)
    {
        progress.Step("converting it for etcd");
        string snapshot = Path.Combine(settings.Directory, $"{Guid.NewGuid():N}.db");
        await Shardctl.RunAsync(["backup", "to-etcd", file, snapshot], cancellation);
        return snapshot;
    }

    /// <summary>Throws <see cref="CommandException"/> unless the peer is an etcd that can restore a snapshot. Returns the peer.</summary>
    public Peer RequireEtcd(string bench)
    {
        if (settings.ForEtcdApi().Peer is not { } etcd)
            throw new CommandException(ExitCode.Usage, $"the bench {bench} needs --peer {Peer.Etcd}");
        return BesideEtcd("etcdutl") is var etcdutl && !File.Exists(etcdutl.Name) && etcdutl.WhyMissing() is not null
            ? throw new CommandException(
                ExitCode.Usage,
                $"the bench {bench} needs {etcdutl.Name}, which comes with etcd 3.5; name that etcd with --etcd"
            )
            : etcd;
    }

    public async Task<BackupRound> RaftKvRoundAsync(SampleData data, string file)
    {
        await using RaftKvCluster cluster = settings.NewRaftKv(shards: 1, members: 1);
        BenchServer server = cluster.Servers[0];
        return await RoundAsync(server, data, file, await RestoreAsync(cluster, file), () => SaveAsync(server, data, file));
    }

    public async Task<BackupRound> EtcdRoundAsync(SampleData data, string file)
    {
        await using EtcdCluster cluster = (EtcdCluster)settings.NewEtcd(members: 1)!;
        BenchServer server = cluster.Servers[0];
        return await RoundAsync(server, data, file, await RestoreAsync(cluster, file), () => SaveEtcdAsync(server, file));
    }

    public Task<ToolRun> SaveEtcdAsync(BenchServer server, string file) =>
        BesideEtcd("etcdctl").MeasureAsync(["snapshot", "save", file, "--endpoints", server.Endpoint.Address], cancellation);

    /// <summary>A program in the folder of <c>--etcd</c>, or on the PATH if that has no folder.</summary>
    public Tool BesideEtcd(string name) => new(Path.Combine(Path.GetDirectoryName(settings.Peer!.Settings)!, name), "etcd-client");

    private async Task<BackupRound> RoundAsync(BenchServer server, SampleData data, string file, ToolRun restored, Func<Task<ToolRun>> save)
    {
        long start = Stopwatch.GetTimestamp();
        server.Start();
        await UntilServedAsync(server, store => store.ReadAsync(data.LastKey(), data.ValueBytes), cancellation);
        (double seconds, double started) = (Stopwatch.GetElapsedTime(start).TotalSeconds, CpuSeconds());
        File.Delete(file);
        ToolRun saved = await save();
        return new BackupRound(restored, seconds, started, saved, CpuSeconds() - started, new FileInfo(file).Length);

        double CpuSeconds() => ProcessFigures.Read(server.ProcessId).CpuMicros / 1e6;
    }
}
