using System.CommandLine;
using System.Globalization;
using RaftKv.Bench;
using RaftKv.Bench.Meters;
using RaftKv.Comparisons.Servers;
using RaftKv.Comparisons.Suites;
using RaftKv.Contracts;
using RaftKv.Shardctl.Playground;

namespace RaftKv.Comparisons;

/// <summary>
/// <c>raftkv-compare run</c> starts three RaftKv nodes and three servers of a peer in a temporary directory, and measures one beside
/// the other. However it is stopped, it ends everything that it started, and nothing else.
/// </summary>
internal static class RunVerb
{
    private const int MaxRoundTripMillis = 1000;

    private static readonly Argument<string[]> s_benches = new("bench")
    {
        Arity = ArgumentArity.ZeroOrMore,
        Description =
            "The benchmarks to run. By default, all run except those that must be named.\n"
            + string.Join('\n', BenchCatalog.All.Select(suite => suite.HelpLine)),
    };

    private static readonly Option<string> s_peer = BenchVerb.Text(
        "--peer",
        $"The system to compare with: {string.Join(", ", Peer.Names)}.",
        "PEER",
        Peer.Etcd
    );
    private static readonly Option<string> s_etcd = BenchVerb
        .Text("--etcd", "The etcd executable to compare with. Backups need etcdctl and etcdutl beside it.", "PROGRAM", "etcd")
        .AsPath();
    private static readonly Option<string> s_directory = new Option<string>("--dir")
    {
        Description =
            "A directory on the disk to test. Data goes into a subdirectory that is deleted afterwards. "
            + "[default: the system's temporary directory]",
        HelpName = "DIR",
    }.AsPath();
    private static readonly Option<int> s_rounds = BenchVerb.Whole("--rounds", "Number of measurements per workload.", 5);
    private static readonly Option<double> s_seconds = BenchVerb.Seconds("--seconds", "Duration of each measurement.", 10);
    private static readonly Option<double> s_warmUp = BenchVerb.Seconds("--warm-up", "Warm-up time before each measurement.", 3);
    private static readonly Option<int> s_kills = BenchVerb.Whole("--kills", "Number of leaders to kill in each system.", 20);
    private static readonly Option<int> s_memoryKeys = BenchVerb.Whole(
        "--memory-keys",
        "Number of keys in the 'memory' benchmark.",
        1_000_000
    );
    private static readonly Option<int> s_watchers = BenchVerb.Whole("--watchers", "Number of watchers that watch the same key.", 1_000);
    private static readonly Option<int> s_idleWatchers = BenchVerb.Whole("--idle-watchers", "Number of idle watchers to create.", 10_000);
    private static readonly Option<int> s_leases = BenchVerb.Whole("--leases", "Number of leases to renew.", 100_000);
    private static readonly Option<int> s_seed = BenchVerb.Whole("--seed", "Random seed. The same seed generates the same requests.", 1);
    private static readonly Option<int> s_nodePercent = BenchVerb.Whole(
        "--node-percent",
        "CPU limit per node in 'scale-out', in percent of a core.",
        15
    );
    private static readonly Option<int> s_largeMebibytes = BenchVerb.Whole(
        "--large-mib",
        "MiB of values in the 'large' benchmark.",
        10_240,
        GlobalOptions.CountOf(Quantity.Bytes, Limits.Mebi)
    );
    private static readonly Option<string> s_largeStore = new Option<string>("--large-store")
    {
        Description = "Make 'large' measure one node with 1 GiB of memory and a slow disk. Its store is kept in this directory.",
        HelpName = "DIR",
    }.AsPath();
    private static readonly Option<string> s_largePhases = BenchVerb.Text(
        "--large-phases",
        $"The phases to run on that store: {string.Join(", ", LargeStoreSuite.Phases)}. 'fill' grows it to --large-mib. 'count' measures "
            + "a first page after a restart, and 'cold' calls that miss the caches. The others run under a light load. "
            + "'split' needs a store "
            + "that was filled with '--shards 1'.",
        "PHASE,...",
        "count,cold"
    );
    private static readonly Option<int> s_largeFillMemory = BenchVerb.Whole(
        "--large-fill-memory-gib",
        "The node's memory while it fills that store.",
        1,
        GlobalOptions.CountOf(Quantity.Bytes, Limits.Gibi)
    );
    private static readonly Option<double> s_scale = new("--scale")
    {
        Description =
            $"Multiplier of up to {CompareSettings.MaxScale} for the keys or revisions in 'ranges', 'catch-up', "
            + "'kubernetes', 'baseline', the gets of 'sequence', and the backup and recovery benchmarks.",
        HelpName = "FACTOR",
        DefaultValueFactory = _ => 1,
    };

    private static readonly Option<int> s_roundTrip = new("--round-trip-ms")
    {
        CustomParser = GlobalOptions.CountOf(Quantity.Millis, unit: 1),
        Description =
            $"Round-trip time of up to {MaxRoundTripMillis} ms that a proxy adds between the servers of RaftKv and of etcd. "
            + $"[default: {LatencySuite.DefaultRoundTripMillis} in 'latency', otherwise 0]",
        HelpName = "N",
    };

    private static readonly Option<int> s_nodes = BenchVerb.Whole(
        "--nodes",
        "Number of servers of each system in 'latency' and 'sequencer-kills'.",
        BenchCluster.Members
    );
    private static readonly Option<bool> s_zones = new("--zones")
    {
        Description = "Label RaftKv's nodes with three zones in turn. This changes no link's delay.",
    };
    private static readonly Option<int> s_shards = BenchVerb.Whole(
        "--shards",
        "Number of RaftKv's shards in 'latency', 'sequencer-kills', 'grpc-shards', 'kubernetes' and their secure forms, and in a new "
            + "--large-store.",
        8
    );
    private static readonly Option<int> s_replicas = BenchVerb.Whole(
        "--replicas",
        "Number of replicas of each of RaftKv's shards in 'latency'.",
        BenchCluster.Members
    );
    private static readonly Option<bool> s_noKeyed = new("--no-keyed") { Description = "Skip the runs with idempotency keys in 'puts'." };
    private static readonly Option<double> s_firstWarmUp = BenchVerb.Seconds(
        "--first-warm-up",
        "Warm-up time before a cluster's first throughput round.",
        10
    );

    private static readonly Option<string> s_clients = new("--clients")
    {
        Description = "Client counts for the throughput benchmarks. [default: depends on the benchmark]",
        HelpName = "N,...",
    };

    private static readonly Option<string> s_connections = BenchVerb.Text(
        "--connections",
        "Whether each client of a throughput benchmark has its own connection, or all share 8 (9 with many shards).",
        "own|shared|both",
        "both"
    );

    private static readonly Option<string> s_charts = new Option<string>("--charts")
    {
        Description = "Directory for an SVG chart of each throughput benchmark's rate and p99 latency.",
        HelpName = "DIR",
    }.AsPath();

    public static Command Create()
    {
        Command command = new(
            "run",
            "Start three RaftKv nodes and three servers of another system on this machine, and benchmark the two in turn. "
                + "The default set of benchmarks takes about two hours."
        )
        {
            s_benches,
            s_peer,
            s_etcd,
            s_directory,
            s_rounds,
            s_seconds,
            s_warmUp,
            s_firstWarmUp,
            s_clients,
            s_connections,
            s_noKeyed,
            s_charts,
            s_kills,
            s_memoryKeys,
            s_watchers,
            s_idleWatchers,
            s_leases,
            s_scale,
            s_nodePercent,
            s_largeMebibytes,
            s_largeStore,
            s_largePhases,
            s_largeFillMemory,
            s_roundTrip,
            s_nodes,
            s_zones,
            s_shards,
            s_replicas,
            s_seed,
            GlobalOptions.Output,
        };
        command.SetAction(
            (result, _) =>
                Verbs.RunUntilStoppedAsync(
                    stop => RunAsync(result.Screen, result, stop),
                    "stopped; what was started has been ended, and its data deleted"
                )
        );
        return command;
    }

    private static async Task RunAsync(Screen screen, ParseResult result, CancellationToken cancellation)
    {
        bool isJson = GlobalOptions.IsJson(result);
        Suite[] suites = SuitesOf(result.GetValue(s_benches)!);
        string etcd = result.GetValue(s_etcd)!;
        string peer = result.GetValue(s_peer)!;
        if (!Peer.Names.Contains(peer))
            throw new CommandException(ExitCode.Usage, $"--peer {peer}: must be one of {string.Join(", ", Peer.Names)}");
        DirectoryInfo directory = MakeDirectory(result.GetValue(s_directory));
        try
        {
            // Several servers may warn at the same time.
            TextWriter warnings = TextWriter.Synchronized(screen.Error);
            CompareSettings settings = SettingsOf(result, directory.FullName, text => warnings.WriteLine($"warning: {text}"));
            if (settings.RoundTrip > TimeSpan.Zero && (Peer.IsDotNext(peer) || suites.Any(suite => suite.Name == DotNextSuite.Name)))
                throw new CommandException(ExitCode.Usage, "--round-trip-ms does not work with DotNext as a peer or benchmark");
            if (suites.Any(suite => suite.HasPeer))
                settings = settings with { Peer = await Peer.FindAsync(peer, etcd, cancellation) };
            string? charts = Verbs.OutputDirectory(result, s_charts);
            EnvironmentOutput environment = EnvironmentOf(settings, etcd);
            if (!isJson)
                CompareText.Show(screen, environment);
            List<BenchOutput> outputs = [];
            foreach (Suite suite in suites)
            {
                if (suite.WhyMissing?.Invoke() is { } why)
                {
                    screen.Error.WriteLine($"the bench {suite.Name} is left out: {why}");
                    continue;
                }

                outputs.Add(
                    await screen.WithSpinnerAsync(suite.Name, say =>
                        suite.Run(settings, new StepProgress(screen, text => say($"{suite.Name}: {text}")), cancellation)
                    )
                );
                if (!isJson)
                    CompareText.Show(screen, outputs[^1]);
                if (charts is not null && outputs[^1] is { Loads: { } loads, Title: var title })
                    screen.Error.WriteLine($"chart: {LoadChart.Draw(title, loads).Save(charts, suite.Name)}");
            }

            if (isJson)
                screen.Line(OutputJson.Write(new CompareOutput(environment, [.. outputs]), CompareJson.Shown.CompareOutput));
        }
        finally
        {
            directory.Delete(recursive: true);
        }
    }

    private static Suite[] SuitesOf(string[] names)
    {
        string? unknown = names.FirstOrDefault(name => BenchCatalog.All.All(suite => suite.Name != name));
        string known = string.Join(", ", BenchCatalog.All.Select(suite => suite.Name));
        if (unknown is not null)
            throw new CommandException(ExitCode.Usage, $"there is no bench '{unknown}'; there are {known}");
        foreach (Suite named in BenchCatalog.All.Where(suite => names.Contains(suite.Name)))
            if (named.WhyMissing?.Invoke() is { } why)
                throw new CommandException(ExitCode.Usage, why);
        return [.. BenchCatalog.All.Where(suite => names.Length == 0 ? suite.IsUsual : names.Contains(suite.Name))];
    }

    private static DirectoryInfo MakeDirectory(string? wanted)
    {
        string parent = Path.GetFullPath(wanted ?? Path.GetTempPath());
        if (!Directory.Exists(parent))
            throw new CommandException(ExitCode.Usage, $"--dir {parent}: there is no such directory");
        if (BlockDevice.Under(parent).IsInMemory)
            throw new CommandException(ExitCode.Usage, $"--dir {parent} is in memory, where a sync costs nothing; name one on a disk");
        try
        {
            return Directory.CreateDirectory(Path.Combine(parent, $"raftkv-bench-{Path.GetRandomFileName()}"));
        }
        catch (Exception exception) when (exception is IOException or UnauthorizedAccessException)
        {
            throw new CommandException(ExitCode.Usage, $"--dir {parent}: {exception.Message}");
        }
    }

    private static CompareSettings SettingsOf(ParseResult result, string directory, Action<string> warn)
    {
        string[] phases = result.GetValue(s_largePhases)!.Split(',');
        if (phases.Except(LargeStoreSuite.Phases).FirstOrDefault() is { } bad)
            throw new CommandException(ExitCode.Usage, $"--large-phases {bad}: must be one of {string.Join(", ", LargeStoreSuite.Phases)}");
        string? store = result.GetValue(s_largeStore);
        foreach (Option option in (Option[])[s_largePhases, s_largeFillMemory])
        {
            if (store is null && result.GetResult(option) is { Implicit: false })
                throw new CommandException(ExitCode.Usage, $"{option.Name} needs --large-store");
        }

        return new CompareSettings(
            AtLeastOne(s_rounds),
            Verbs.DurationOf(result, s_seconds),
            Verbs.WarmUpOf(result, s_warmUp),
            AtLeastOne(s_kills),
            Keys(s_memoryKeys),
            Keys(s_watchers),
            Keys(s_idleWatchers),
            Keys(s_leases),
            result.GetValue(s_seed),
            directory,
            NodeProgramFile.Find(Environment.GetEnvironmentVariable(NodeProgramFile.Variable)),
            Peer: null,
            Verbs.WarmUpOf(result, s_firstWarmUp),
            LoadChoice.Parse(result.GetValue(s_clients), result.GetValue(s_connections)!, hasKeyed: !result.GetValue(s_noKeyed)),
            result.GetValue(s_scale) is > 0 and <= CompareSettings.MaxScale and var scale
                ? scale
                : throw new CommandException(
                    ExitCode.Usage,
                    $"--scale {result.GetValue(s_scale)}: must be above 0 and at most {CompareSettings.MaxScale}"
                ),
            Within(s_nodePercent, ScaleOutSuite.MinPercent, 100),
            Within(s_largeMebibytes, LargeSuite.MinMebibytes, LargeSuite.MaxMebibytes),
            result.GetResult(s_roundTrip) is { Implicit: false }
                ? TimeSpan.FromMilliseconds(Within(s_roundTrip, 0, MaxRoundTripMillis))
                : null,
            Within(s_nodes, BenchCluster.Members, PlaygroundSettings.MaxNodes),
            Zones: result.GetValue(s_zones) ? BenchCluster.Members : 0,
            Within(s_shards, 1, PlaygroundSettings.MaxShards),
            store is null ? null : new LargeStore(Path.GetFullPath(store), AtLeastOne(s_largeFillMemory)),
            phases,
            warn
        )
        {
            Replicas = Within(s_replicas, 1, result.GetValue(s_nodes)),
        };

        int AtLeastOne(Option<int> option) =>
            result.GetValue(option) is > 0 and var number
                ? number
                : throw new CommandException(ExitCode.Usage, $"{option.Name} {result.GetValue(option)}: must be at least 1");
        int Keys(Option<int> option) => Within(option, 1, LoadPlan.MaxKeys);
        int Within(Option<int> option, int min, int max) =>
            result.GetValue(option) is var number && number >= min && number <= max
                ? number
                : throw new CommandException(ExitCode.Usage, $"{option.Name} {result.GetValue(option)}: must be from {min} to {max}");
    }

    private static EnvironmentOutput EnvironmentOf(CompareSettings settings, string etcd)
    {
        bool hasEtcd = settings.Peer?.Name == Peer.Etcd;
        return new EnvironmentOutput(
            settings.NodeProgram,
            hasEtcd ? etcd : null,
            hasEtcd ? settings.Peer!.Version : null,
            Environment.ProcessorCount,
            Environment.OSVersion.Version.ToString(),
            BlockDevice.Under(settings.Directory).Filesystem,
            LoadAverage(),
            settings.Rounds,
            settings.Duration.TotalSeconds,
            settings.WarmUp.TotalSeconds,
            settings.Seed,
            settings.Peer is { } peer ? $"{peer.Version}, {peer.Settings}" : null,
            settings.FirstWarmUp.TotalSeconds,
            Processor(),
            settings.RoundTrip?.TotalMilliseconds
        );
    }

    /// <summary>Null on platforms whose kernel gives no model name, such as arm64.</summary>
    private static string? Processor() =>
        File.ReadLines("/proc/cpuinfo")
            .FirstOrDefault(line => line.StartsWith("model name", StringComparison.Ordinal))
            ?.Split(':', 2)[1]
            .Trim();

    private static double LoadAverage() => double.Parse(File.ReadAllText("/proc/loadavg").Split(' ')[0], CultureInfo.InvariantCulture);
}
