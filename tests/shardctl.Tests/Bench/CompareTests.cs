using System.Collections.Immutable;
using System.Text;
using System.Xml.Linq;
using RaftKv.Bench;
using RaftKv.Bench.Meters;
using RaftKv.Shardctl.Bench;
using RaftKv.Shardctl.Bench.Servers;
using RaftKv.Shardctl.Bench.Suites;

namespace RaftKv.Shardctl.Tests.Bench;

/// <summary>How a comparison's rounds become its table and findings.</summary>
public sealed class CompareTests
{
    private const long Mebi = 1024 * 1024;
    private static readonly BenchCase Base = new("64 clients", new NamedCluster("etcd"), Sample.Plan);
    private static readonly BenchCase Compared = new("64 clients", new NamedCluster("raftkv"), Sample.Plan) { ComparedWith = Base };

    [Theory]
    [InlineData(new[] { 3.0, 1.0, 2.0 }, 2.0, 1.0, 3.0)]
    [InlineData(new[] { 4.0, 1.0, 2.0, 3.0 }, 2.5, 1.0, 4.0)]
    [InlineData(new[] { 7.0 }, 7.0, 7.0, 7.0)]
    public void A_spread_is_the_median_and_the_ends(double[] figures, double median, double lowest, double highest) =>
        Assert.Equal(new SpreadOutput(median, lowest, highest), SpreadOutput.Of(figures.Select(figure => (double?)figure)));

    [Fact]
    public void A_spread_of_what_is_not_known_each_time_is_not_known() => Assert.Equal((null, null), (SpreadOutput.Of([1, null]), SpreadOutput.Of([])));

    /// <summary>The machine's speed changes from round to round. Within one round it affects both systems alike.</summary>
    [Fact]
    public void Ratios_are_taken_within_each_round()
    {
        CaseOutput output = Summarise([1_000, 2_000, 500], [2_000, 3_000, 1_500]);
        Assert.Equal(new SpreadOutput(2, 1.5, 3), output.Ratio);
        Assert.Equal(new SpreadOutput(200, 150, 300), output.OperationsPerSecond);
        Assert.Equal(new SpreadOutput(1, 1, 1), output.P99Ratio);
        Assert.Equal(("etcd, 64 clients", 3), (output.ComparedWith, output.Rounds.Length));
    }

    [Fact]
    public void A_case_that_is_compared_with_none_has_no_ratio()
    {
        CaseOutput output = BenchRounds.Summarise(Base, new Dictionary<BenchCase, List<LoadOutput>> { [Base] = [Sample.Output()] });
        Assert.Equal((null, null, null), (output.Ratio, output.P99Ratio, output.ComparedWith));
    }

    [Fact]
    public void Nothing_is_compared_with_a_round_in_which_nothing_succeeded()
    {
        CaseOutput output = Summarise([1_000, 0], [2_000, 3_000]);
        Assert.Null(output.Ratio);
        Assert.Contains("\"ratio\": null", OutputJson.Write(new CompareOutput(new EnvironmentOutput("", null, null, 1, "", "", 0, 1, 1, 1, 1), [new BenchOutput("puts", "", [], [output])]), OutputJson.OfCluster.CompareOutput), StringComparison.Ordinal);
    }

    [Fact]
    public void Failures_of_all_rounds_are_added_up()
    {
        LoadOutput failed = Sample.Output() with { Refused = new Dictionary<string, long> { ["a"] = 1 }, Unknown = new Dictionary<string, long> { ["b"] = 2 }, FailedGets = new Dictionary<string, long> { ["c"] = 4 } };
        Assert.Equal(14, BenchRounds.Summarise(Base, new Dictionary<BenchCase, List<LoadOutput>> { [Base] = [failed, failed] }).Failures);
    }

    [Fact]
    public void A_goal_is_reached_missed_or_unknown()
    {
        Assert.True(Findings.Throughput(Summarise([1_000], [2_000]), 1.5) is { Value: 2.0, IsReached: true });
        Assert.True(Findings.Throughput(Summarise([1_000], [1_200]), 1.5) is { Value: 1.2, IsReached: false });
        Assert.True(Findings.Throughput(Summarise([1_000], [900]), 0.85).IsReached);
        Assert.Null(new FindingOutput("f", null, "g", null).IsReached);
    }

    [Fact]
    public void A_bench_is_shown_as_a_table_and_findings()
    {
        CaseOutput one = Summarise([1_000, 2_000], [2_000, 3_000]);
        BenchOutput bench = new("puts", "to one shard", [Findings.Throughput(one, 1.5)], [one]);
        string shown = Shown(screen => CompareText.Show(screen, bench));
        Assert.Equal(
            """

            puts: to one shard

            load        system  ops/s          ratio             p50 ms  p99 ms  p99 ratio  CPU µs/op         load's own        device B/op       syncs/op                others' cores  failed
            64 clients  raftkv  250 (200-300)  1.75 (1.50-2.00)  2.01    2.01    1.00       16.7 (13.3-20.0)  2.08 (1.67-2.50)  1707 (1365-2048)  0.0210 (0.0170-0.0250)  0.296          0

            reached: 64 clients: ops/s to etcd, 64 clients: 1.75, goal ≥ 1.5

            """,
            shown);
    }

    [Fact]
    public void Watchers_that_miss_one_event_reach_no_ratio()
    {
        Assert.All(Report(delivered: 1_000_000).Findings, finding => Assert.True(finding.IsReached));
        BenchOutput behind = Report(delivered: 999_999);
        Assert.Equal([false, true, null, false, true, null, null, null], behind.Findings.Select(finding => finding.IsReached));
        Assert.Matches("raftkv +99.9% .*≥ 10.0", Shown(screen => CompareText.Show(screen, behind)));

        static BenchOutput Report(long delivered)
        {
            (string System, bool)[] cases = [("etcd", false), ("etcd", true), ("raftkv", false), ("raftkv", true)];
            WatchersRoundOutput own = new(1_000_000, delivered, 0, 0, 1_000, 10_000, 1 << 20, new CoresOutput(1, 0, 0));
            return WatchersSuite.Report(
                1_000, cases.ToLookup(one => one, one => one.System == "etcd" ? own with { P99Micros = 20_000 } : own));
        }
    }

    [Fact]
    public void Idle_clusters_kills_and_allocations_have_tables_of_their_own()
    {
        UseOutput node = UseOutput.Of(Sample.Server("n1"), 0);
        string idle = Shown(screen => CompareText.Show(screen, new BenchOutput("idle", "t", [], Idle: [new IdleOutput("raftkv", 64, 60, 0.0123, [node, node], [1024, null], "workstation")])));
        Assert.Contains("raftkv  64      1.2%       64.0 64.0     1.00 ?           workstation", idle, StringComparison.Ordinal);
        string kills = Shown(screen => CompareText.Show(screen, new BenchOutput("kills", "t", [], Kills: [new KillsOutput("raftkv", 8, 32, new SpreadOutput(800, 700, 900), [900, 700])])));
        Assert.Contains("raftkv  8       32       800        700       900      900 700", kills, StringComparison.Ordinal);
        string allocations = Shown(screen => CompareText.Show(screen, new BenchOutput("a", "t", [], Allocations: [new AllocationOutput("one shard", 1_000, 2_000, [500, null])])));
        Assert.Contains("one shard  1000    2000          500 ?", allocations, StringComparison.Ordinal);
    }

    /// <summary>
    /// The limit is 5 % between one shard alone and one beside 63 idle shards, on the leader's node and on each follower's.
    /// </summary>
    [Theory]
    [InlineData(2_000, 400, 300, "")]
    [InlineData(2_101, 400, 300, "the leader")]
    [InlineData(1_899, 400, 300, "the leader")]
    [InlineData(2_000, 421, 300, "a follower, the larger")]
    [InlineData(2_000, 400, 284, "a follower, the smaller")]
    [InlineData(2_000, 300, 400, "")]
    public void Idle_shards_may_cost_neither_leader_nor_followers_more(double leader, double follower, double other, string missed)
    {
        ImmutableArray<FindingOutput> findings = AllocationsSuite.Judge(new AllocationOutput("alone", 1_000, 2_000, [400, 300]), new AllocationOutput("crowded", 1_000, leader, [follower, other]));
        Assert.Equal(5, findings.Length);
        Assert.Equal(missed.Length == 0 ? [] : [$"more on {missed}, beside 63 idle shards"], findings.Where(finding => finding.IsReached == false).Select(finding => finding.Figure));
    }

    [Fact]
    public void What_is_not_known_of_one_follower_reaches_no_goal_of_the_followers() => Assert.Equal(
        [true, false, true, false, false],
        AllocationsSuite.Judge(new AllocationOutput("alone", 1_000, 2_000, [400, null]), new AllocationOutput("crowded", 1_000, 2_000, [400, 300])).Select(finding => finding.IsReached == true));

    [Fact]
    public void Over_grpc_both_systems_get_the_same_load()
    {
        LoadShape[] shapes = [new(64, IsShared: false), new(64, IsShared: true)];
        BenchCase[] all = SideBySide.Pair(GrpcSuite.CasesOf(Base.Cluster, shapes, 1), GrpcSuite.CasesOf(Compared.Cluster, shapes, 1));
        BenchCase[] own = [.. all.Where(one => one.Cluster == Compared.Cluster)];
        Assert.Equal([64, Loads.FewConnections], own.Select(one => one.Plan.Connections));
        Assert.All(own, one => Assert.Equal((LoadProtocol.EtcdGrpc, 1.0), (one.Plan.Protocol, one.Plan.ReadShare)));
        Assert.All(own, one => Assert.Equal((Base.Cluster, one.Plan), (one.ComparedWith!.Cluster, one.ComparedWith.Plan)));
    }

    [Theory]
    [InlineData(2_000, true)]
    [InlineData(1_900, false)]
    public void Over_grpc_the_goal_is_twice_the_throughput_at_no_worse_tail(int puts, bool isReached) =>
        Assert.Equal([isReached, true], GrpcSuite.Judge([Summarise([1_000], [puts])]).Select(finding => finding.IsReached == true));

    [Theory]
    [InlineData(16, 9, true)]
    [InlineData(64, 64, true)]
    [InlineData(64, 9, false)]
    public void On_many_shards_many_clients_on_shared_connections_have_the_highest_goal(int clients, int connections, bool isReached)
    {
        CaseOutput one = Summarise([1_000], [3_000]);
        one = one with { Rounds = [one.Rounds[0] with { Clients = clients, Connections = connections }] };
        Assert.Equal(isReached, GrpcSuite.JudgeOnShards(one).IsReached);
    }

    [Fact]
    public void Other_figures_have_their_ratio_within_each_round()
    {
        FigureOutput[] pair = FigureOutput.Pair<double>("a page, ms", ("large", [2, 12]), ("small", [1, 3]), millis => millis);
        string shown = Shown(screen => CompareText.Show(screen, new BenchOutput("large", "t", [], Figures: [.. pair])));
        Assert.Matches(@"small +2.00 \(1.00-3.00\)\na page, ms +large +7.00 \(2.00-12.0\) +3.00 \(2.00-4.00\)\n", shown);
    }

    [Fact]
    public void Processor_time_is_judged_by_its_ratio_within_each_round()
    {
        CostOutput[] costs =
        [
            CostRounds.Summarise("cheap", goal: 1, [1_000, 8_000, 3_000], [2_000, 4_000, 3_000]),
            CostRounds.Summarise("dear", goal: 1.5, [3_200], [2_000]),
            CostRounds.Summarise("alone", goal: 1, [1_000], etcd: null),
        ];
        BenchOutput bench = CostRounds.Report("queue", "t", costs);
        Assert.Equal([(1, true), (1.6, false)], bench.Findings.Select(finding => (finding.Value!.Value, finding.IsReached == true)));
        Assert.Matches(@"cheap +3.00 \(1.00-8.00\) +3.00 \(2.00-4.00\) +1.00 \(0.500-2.00\)\n", Shown(screen => CompareText.Show(screen, bench)));
    }

    [Fact]
    public void A_read_by_prefix_is_judged_by_its_speed_in_each_round_and_by_the_highest_peak()
    {
        PrefixRoundOutput[] own = [new(5, 100_000, 100 * Mebi, 200 * Mebi), new(4, 200_000, 200 * Mebi, 500 * Mebi)];
        PrefixRoundOutput etcd = new(3, 300_000, 150 * Mebi, 400 * Mebi);
        BenchOutput bench = PrefixSuite.Report(Sample.Plan, own, [etcd, etcd]);
        Assert.Equal([(2.25, true), (1.25, false)], bench.Findings.Select(finding => (finding.Value!.Value, finding.IsReached == true)));
        Assert.Matches(@"raftkv +9 +150 \(100-200\) +2.25 \(1.50-3.00\) +100 +500\n", Shown(screen => CompareText.Show(screen, bench)));
        Assert.Empty(PrefixSuite.Report(Sample.Plan, own, etcd: null).Findings);
    }

    [Theory]
    [InlineData(399, true)]
    [InlineData(400, false)]
    public void The_largest_node_is_to_need_less_than_half_the_memory_of_etcd(int largest, bool isReached)
    {
        MemoryOutput own = new("raftkv", [new(200 * Mebi, 100 * Mebi, 300 * Mebi), new(largest * Mebi, 150 * Mebi, 500 * Mebi)], 0);
        BenchOutput bench = MemorySuite.Report(Sample.Plan, own, new MemoryOutput("etcd", [new(800 * Mebi, Mebi, 900 * Mebi)], 0));
        Assert.Equal(isReached, Assert.Single(bench.Findings).IsReached);
        Assert.Matches($"raftkv +200 {largest} +100 150 +300 500 +0\n", Shown(screen => CompareText.Show(screen, bench)));
        Assert.Empty(MemorySuite.Report(Sample.Plan, own, etcd: null).Findings);
    }

    [Theory]
    [InlineData(null, "own", false, "etcd 64/64, raftkv 64/64, raftkv 256/256, etcd 256/256")]
    [InlineData("16", "both", true, "etcd 16/16, raftkv 16/16, keyed 16/16, keyed 16/8, raftkv 16/8, etcd 16/8")]
    [InlineData("3,3", "shared", false, "etcd 3/3, raftkv 3/3")]
    public void The_chosen_loads_run_next_to_those_they_are_compared_with(string? clients, string connections, bool hasKeyed, string order)
    {
        LoadChoice choice = LoadChoice.Parse(clients, connections, hasKeyed);
        List<BenchCase> cases = [.. PutsSuite.CasesOf(Base.Cluster, Compared.Cluster, hasKeyed ? Compared.Cluster : null, choice)];
        Assert.Equal(
            order.Split(", "),
            cases.Select(one => $"{(one.Plan.HasIdempotencyKeys ? "keyed" : one.Cluster.Name)} {one.Plan.Clients}/{one.Plan.Connections}"));
        Assert.All(
            cases.Where(one => one.Cluster == Compared.Cluster),
            one => Assert.Equal(1, Math.Abs(cases.IndexOf(one) - cases.IndexOf(one.ComparedWith!))));
    }

    [Theory]
    [InlineData("etcd", 64, false, "≥ 3.5 False, ≤ 0.4 False")]
    [InlineData("etcd", 8, false, "≥ 3 True, ≤ 0.4 False")]
    [InlineData("dotnext-durable", 64, false, "≥ 1.5 True")]
    [InlineData("dotnext", 64, false, "")]
    [InlineData(null, 64, true, "≥ 0.9 True")]
    public void The_goal_of_puts_depends_on_what_they_are_compared_with(string? peer, int connections, bool isKeyed, string goals)
    {
        CaseOutput one = Summarise([1_000], [3_200]);
        one = one with { Rounds = [one.Rounds[0] with { Connections = connections, IdempotencyKeys = isKeyed }] };
        Assert.Equal(goals, string.Join(", ", PutsSuite.Judge(one, peer).Select(finding => $"{finding.Goal} {finding.IsReached}")));
    }

    [Fact]
    public void Bytes_written_include_the_round_that_a_median_would_leave_out()
    {
        CaseOutput one = Summarise([1, 1, 1], [1_900, 1_900, 200]);
        one = one with { Rounds = [.. one.Rounds.Select(round => round with { Clients = 256 })] };
        FindingOutput bytes = Assert.Single(PutsSuite.Judge(one, null));
        Assert.Equal((3_072, false), (bytes.Value, bytes.IsReached));
        Assert.Null(Assert.Single(PutsSuite.Judge(one with { DeviceBytesPerOperation = null }, null)).IsReached);
    }

    [Fact]
    public void A_chart_draws_median_and_spread_to_scale_and_names_failures()
    {
        CaseOutput one = Summarise([1_000, 2_000], [2_000, 6_000]) with { P99Micros = null, Failures = 7 };
        XElement chart = XElement.Parse(LoadChart.Draw("a < b", [one]).ToString());
        Assert.Equal([200, 200, 0, 0], chart.Elements().Attributes("width").Skip(1).Select(width => (double)width));
        Assert.Matches(@"^a < b.*7 requests failed.*400 \(2.50 ×\)\?", chart.Value);
    }

    private static CaseOutput Summarise(int[] basePuts, int[] puts) => BenchRounds.Summarise(Compared, new Dictionary<BenchCase, List<LoadOutput>>
    {
        [Base] = [.. basePuts.Select(count => Sample.Output(count, Sample.Server("n1")))],
        [Compared] = [.. puts.Select(count => Sample.Output(count, Sample.Server("n1")))],
    });

    private static string Shown(Action<Screen> show)
    {
        using MemoryStream bytes = new();
        show(new Screen("shardctl", Stream.Null, bytes, Stream.Null));
        return Encoding.UTF8.GetString(bytes.ToArray());
    }

    /// <summary>Has a name and nothing else.</summary>
    private sealed class NamedCluster(string name) : BenchCluster(name, "none")
    {
        public override IReadOnlyList<BenchServer> Servers => [];

        public override IServerMeter Meter => new ProcessMeter([]);

        protected override Task<bool> IsReadyAsync(BenchServer server, CancellationToken cancellation) => Task.FromResult(true);

        protected override Task<BenchServer?> LookForLeaderAsync(CancellationToken cancellation) => Task.FromResult<BenchServer?>(null);
    }
}
