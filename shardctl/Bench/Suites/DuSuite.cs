using System.Collections.Immutable;
using System.Text.Json.Nodes;
using RaftKv.Bench;
using RaftKv.Bench.Meters;
using RaftKv.Shardctl.Bench.Backups;
using RaftKv.Shardctl.Bench.Servers;

namespace RaftKv.Shardctl.Bench.Suites;

/// <summary>Measures <c>shardctl du</c> over keys of 1 KiB on eight shards.</summary>
internal static class DuSuite
{
    public const string Name = "du", OfGrowth = "du-growth";
    private const string Prefix = "bench-", Seconds = "reading all keys, s";
    private const double Mebi = 1024 * 1024;
    private const int Shards = 8;

    private static readonly TimeSpan RestTime = TimeSpan.FromMinutes(2);

    public static async Task<BenchOutput> RunAsync(CompareSettings settings, StepProgress progress, CancellationToken cancellation)
    {
        (BackupTools tools, SampleData data) = (new(settings, progress, cancellation), new(settings.Scaled(1_000_000), 1024));
        tools.RequireEtcd(Name);
        await using RaftKvCluster cluster = settings.NewRaftKv(Shards);
        await using EtcdCluster etcd = (EtcdCluster)settings.NewEtcd(members: 1)!;
        string file = tools.WriteBackup(data), snapshot = await tools.ConvertForEtcdAsync(file);
        progress.Step("restoring it");
        await tools.RestoreAsync(cluster, file);
        await tools.RestoreAsync(etcd, snapshot);
        BenchRounds rounds = new(settings, progress, cancellation);
        await rounds.StartAsync(etcd, cluster);
        List<Round>[] times = await rounds.TurnsAsync("reading all keys", [cluster, etcd], one => one == etcd ? GetAsync() : DuAsync(one, data, cancellation));
        FigureOutput[] figures = FigureOutput.Pair(Seconds, (cluster.Name, times[0]), (etcd.Name, times[1]), static round => round.Seconds);

        // The puts overwrite a tenth of the keys, so the scans keep their size.
        BenchCase alone = Loads.Of(cluster, settings.Choice.Shapes(64)).First();
        BenchCase beside = alone with
        {
            Load = $"{alone.Load}, beside du",
            ComparedWith = alone,
            Run = plan => rounds.RunBesideAsync(cluster, plan, BackupTools.Shardctl, CommandOf(cluster)),
        };
        ImmutableArray<CaseOutput> cases = await rounds.RunAsync([alone, beside]);
        return new BenchOutput(
            Name, $"du on three nodes, and 'etcdctl get --prefix' on one member, with {data}; {SampleData.Origin}",
            [Findings.AtMost($"{Seconds}: ratio to {etcd.Name}", figures[^1].Ratio?.Median, 0.33), Findings.Throughput(cases[1], 0.8)],
            cases, Figures: [.. figures]);

        async Task<Round> GetAsync()
        {
            string[] get = [tools.BesideEtcd("etcdctl").Name, "get", "--prefix", Prefix, "--command-timeout=10m", "--endpoints", etcd.Nodes[0].Client.Address];
            return new Round((await new Tool("sh", "dash").MeasureAsync(["-c", "exec \"$@\" >/dev/null", "sh", .. get], cancellation)).Seconds, null);
        }
    }

    public static async Task<BenchOutput> RunGrowthAsync(CompareSettings settings, StepProgress progress, CancellationToken cancellation)
    {
        (BackupTools tools, BenchRounds rounds) = (new(settings, progress, cancellation), new(settings, progress, cancellation));
        SampleData small = new(settings.Scaled(1_000_000), 1024), large = small with { Keys = 10 * small.Keys };
        await using RaftKvCluster few = await StartAsync(small), many = await StartAsync(large);
        List<Round>[] times = await rounds.TurnsAsync("du", [many, few], one => DuAsync(one, one == few ? small : large, cancellation));
        FigureOutput[] seconds = PairOf(Seconds, static round => round.Seconds);

        // The peak includes the program's own pages, which the kernel may take from the node that waits while the other one scans.
        FigureOutput[] peak = PairOf("the node's peak memory, MiB", static round => round.Memory!.PeakResidentBytes / Mebi);
        FigureOutput[] own = PairOf("its anonymous memory after the scan, MiB", static round => round.Memory!.AnonymousBytes / Mebi);
        return new BenchOutput(
            OfGrowth, $"du on one node with {large}, beside a tenth of them; {SampleData.Origin}",
            [
                Findings.AtMost($"{Seconds}: ratio", seconds[^1].Ratio?.Median, 12),
                Findings.AtMost("anonymous memory: ratio", own[^1].Ratio?.Median, 1.2),
            ],
            Figures: [.. seconds, .. peak, .. own]);

        FigureOutput[] PairOf(string name, Func<Round, double?> figure) => FigureOutput.Pair(name, (many.Name, times[0]), (few.Name, times[1]), figure);

        async Task<RaftKvCluster> StartAsync(SampleData data)
        {
            RaftKvCluster cluster = settings.NewRaftKv(Shards, $"{data.Keys}-keys", members: 1);
            string file = tools.WriteBackup(data with { MaxShardBytes = 2L * data.Keys * data.ValueBytes });
            progress.Step("restoring it");
            await tools.RestoreAsync(cluster, file);
            File.Delete(file);
            await rounds.StartAsync(cluster);
            return cluster;
        }
    }

    /// <summary>Every zero in a key's number ends a folder, which makes a folder for every nine keys.</summary>
    private static string[] CommandOf(BenchCluster cluster) =>
        ["du", Prefix, "--separator", "0", "--depth", "10", "--endpoints", cluster.Servers[0].Endpoint.Address, "-o", "json"];

    private static async Task<Round> DuAsync(BenchCluster cluster, SampleData data, CancellationToken cancellation)
    {
        foreach (BenchServer server in cluster.Servers) await server.RestAsync(RestTime, cancellation);
        ToolRun run = await BackupTools.Shardctl.MeasureAsync(CommandOf(cluster), cancellation);
        long keys = (long)JsonNode.Parse(run.Output)!["folders"]![0]!["keys"]!;
        return keys == data.Keys
            ? new Round(run.Seconds, ProcessMemory.Read(cluster.Servers[0].ProcessId))
            : throw new LoadException($"du has counted {keys} keys instead of {data.Keys}");
    }

    private sealed record Round(double Seconds, ProcessMemory? Memory);
}
