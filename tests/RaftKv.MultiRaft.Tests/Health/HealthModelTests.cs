using RaftKv.MultiRaft.Health;
using RaftKv.MultiRaft.Wire;
using RaftKv.Raft;

namespace RaftKv.MultiRaft.Tests.Health;

/// <summary>Three models exchange reports every 100 ms. A test sets what each node measures, and how the links behave.</summary>
public sealed class HealthModelTests
{
    private const long Cut = -1;
    private const long FastRoundTrip = 1_000;

    private static readonly LocalSigns SlowLog = new(TypicalWriteMicros: 400_000, SlowestWriteMicros: 400_000);
    private static readonly int[] Nodes = [0, 1, 2];

    private readonly HealthModel[] _models = [new(500_000), new(500_000), new(500_000)];
    private readonly LocalSigns[] _signs = new LocalSigns[3];
    private readonly Dictionary<(int From, int To), long> _roundTrips = [];
    private long _now;

    [Theory]
    [InlineData(HealthCause.SlowLog)]
    [InlineData(HealthCause.StoreStalled)]
    [InlineData(HealthCause.SlowApply)]
    [InlineData(HealthCause.LogStalled)]
    public void A_node_is_degraded_by_a_fault_that_only_it_has(HealthCause cause)
    {
        _signs[2] = SignsOf(cause);
        Assert.Equal($"None None {cause}", After(seconds: 6));
        Assert.True(_models[2].IsBetter(Some.Node(0)));
        Assert.True(_models[0].IsImpaired(Some.Node(2)));
    }

    [Theory]
    [InlineData(HealthCause.SlowLog)]
    [InlineData(HealthCause.StoreStalled)]
    [InlineData(HealthCause.SlowApply)]
    [InlineData(HealthCause.LogStalled)]
    public void A_fault_that_all_nodes_share_degrades_none(HealthCause cause)
    {
        Array.Fill(_signs, SignsOf(cause));
        Assert.Equal("None None None", After(seconds: 6));
    }

    [Theory]
    [InlineData(HealthCause.SlowLog)]
    [InlineData(HealthCause.LogStalled)]
    public void An_idle_log_is_no_yardstick_while_another_peer_is_writing(HealthCause cause)
    {
        Array.Fill(_signs, SignsOf(cause));
        _signs[0] = new LocalSigns(IsLogIdle: true);
        Assert.Equal("None None None", After(seconds: 6));
        _signs[1] = _signs[0];
        Assert.Equal($"None None {cause}", After(seconds: 6));
    }

    [Fact]
    public void A_node_forgets_the_outages_of_its_only_peer_when_that_restarts()
    {
        HealthModel model = _models[0];
        model.Watch(0, Some.Node(1));
        foreach (long now in (long[])[1, 3_000_000, 6_000_000]) model.OnHeartbeat(now, Some.Node(1), report: null, FastRoundTrip);
        model.Tick(6_000_000, default);
        Assert.NotEqual(0, model.ReportTo(Some.Node(1)).Measures.Of(HealthCause.Outages));
        model.OnHeartbeat(7_000_000, Some.Node(1), report: null, FastRoundTrip, hasRestarted: true);
        model.Tick(7_000_000, default);
        Assert.Equal(0, model.ReportTo(Some.Node(1)).Measures.Of(HealthCause.Outages));
    }

    [Fact]
    public void A_log_that_is_slower_than_others_but_fast_enough_is_healthy()
    {
        _signs[2] = new LocalSigns(TypicalWriteMicros: 90_000, SlowestWriteMicros: 500_000);
        Assert.Equal("None None None", After(seconds: 10));
    }

    [Fact]
    public void A_healthy_node_does_not_take_over_quickly_while_all_logs_are_slow()
    {
        After(seconds: 1);
        Assert.True(_models[0].TakesOverQuickly(Some.Node(1)));
        Array.Fill(_signs, SignsOf(HealthCause.LogStalled));
        After(seconds: 1);
        Assert.False(_models[0].TakesOverQuickly(Some.Node(1)));
    }

    [Fact]
    public void Short_spikes_degrade_no_node()
    {
        for (int spike = 0; spike < 10; spike++)
        {
            _signs[2] = SlowLog;
            Assert.Equal("None None None", After(seconds: 1));
            _signs[2] = default;
            After(seconds: 1);
        }
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void A_cut_link_degrades_both_its_ends_and_is_named(bool isBothWays)
    {
        After(seconds: 1);
        _roundTrips[(1, 2)] = Cut;
        if (isBothWays) _roundTrips[(2, 1)] = Cut;
        Assert.Equal("None CutLink CutLink", After(seconds: 4));
        Assert.Equal((Some.Node(2), Some.Node(1)), (_models[1].Verdict.Peer, _models[2].Verdict.Peer));
        Assert.Equal((true, false), (_models[1].IsBetter(Some.Node(0)), _models[1].IsBetter(Some.Node(2))));
    }

    [Fact]
    public void A_node_that_is_down_degrades_no_other()
    {
        After(seconds: 1);
        SetLinksOfLastNode(Cut);
        Assert.Equal("None None None", After(seconds: 10));
    }

    [Fact]
    public void A_node_whose_links_become_slow_is_degraded_and_its_peers_are_not()
    {
        After(seconds: 1);
        SetLinksOfLastNode(300_000);
        Assert.Equal("None None SlowNetwork", After(seconds: 4));
    }

    [Fact]
    public void One_slow_link_degrades_both_its_ends()
    {
        After(seconds: 1);
        _roundTrips[(1, 2)] = _roundTrips[(2, 1)] = 300_000;
        Assert.Equal("None SlowLink SlowLink", After(seconds: 4));
    }

    [Fact]
    public void A_distant_node_is_healthy()
    {
        SetLinksOfLastNode(300_000);
        Assert.Equal("None None None", After(seconds: 10));
    }

    [Fact]
    public void A_delay_that_lasts_for_an_hour_becomes_distance()
    {
        After(seconds: 1);
        SetLinksOfLastNode(300_000);
        Assert.Equal("None None SlowNetwork", After(seconds: 1_700));
        Assert.Equal("None None None", After(seconds: 2_000));
    }

    [Fact]
    public void A_slow_node_that_restarts_does_not_look_better_than_its_peers()
    {
        After(seconds: 1);
        SetLinksOfLastNode(300_000);
        _models[2] = new HealthModel(500_000);
        Assert.Equal("None None None", After(seconds: 10));
    }

    [Fact]
    public void One_outage_is_forgiven_and_a_second_is_not()
    {
        foreach (string expected in (string[])["None None None", "None None Outages"])
        {
            After(seconds: 1);
            SetLinksOfLastNode(Cut);
            After(seconds: 3);
            SetLinksOfLastNode(FastRoundTrip);
            Assert.Equal(expected, After(seconds: 3));
        }
    }

    [Fact]
    public void A_node_must_be_well_for_twice_as_long_after_each_relapse_until_it_has_long_been_healthy()
    {
        Assert.Equal([10, 20, 40], [RecoverySeconds(), RecoverySeconds(), RecoverySeconds()]);
        After(seconds: 641);
        Assert.Equal(10, RecoverySeconds());

        int RecoverySeconds()
        {
            _signs[2] = SignsOf(HealthCause.LogStalled);
            After(seconds: 1);
            _signs[2] = default;
            int seconds = 1;
            while (After(seconds: 1) != "None None None") seconds++;
            return seconds;
        }
    }

    [Fact]
    public void Of_two_degraded_nodes_only_the_one_with_the_graver_cause_yields_to_the_other()
    {
        _signs[1] = SlowLog;
        _signs[2] = SignsOf(HealthCause.StoreStalled);
        Assert.Equal("None SlowLog StoreStalled", After(seconds: 6));
        Assert.Equal((false, true), (_models[1].IsBetter(Some.Node(2)), _models[2].IsBetter(Some.Node(1))));
    }

    [Theory]
    [InlineData(100_000, 0, "None None Outages")]
    [InlineData(99_000, 0, "None None None")]
    [InlineData(100_000, 100_000, "None None None")]
    public void A_node_that_hardly_runs_is_degraded_unless_its_stalls_are_short_or_shared(long own, long others, string causes)
    {
        Array.Fill(_signs, new LocalSigns(LateMicros: others));
        _signs[2] = new LocalSigns(LateMicros: own);
        Assert.Equal(causes, After(seconds: 6));
    }

    [Fact]
    public void One_long_stall_is_not_severe()
    {
        Stalls stalls = new(windowMicros: 2_000_000);
        stalls.OnTick(now: 60_000_000, lateMicros: 50_000_000);
        Assert.False(stalls.AreSevere);
    }

    [Fact]
    public void Timeouts_follow_the_round_trip_only_if_all_links_are_slow_and_only_up_to_two_seconds()
    {
        SetLinksOfLastNode(700_000);
        After(seconds: 1);
        Assert.Equal([FastRoundTrip, FastRoundTrip, 700_000], _models.Select(model => model.RoundTripMicros));
        Assert.False(_models[2].TakesOverQuickly(Some.Node(0)));
        SetLinksOfLastNode(9_000_000);
        After(seconds: 1);
        Assert.Equal(2_000_000, _models[2].RoundTripMicros);
    }

    private static LocalSigns SignsOf(HealthCause cause) => cause switch
    {
        HealthCause.SlowLog => SlowLog,
        HealthCause.StoreStalled => new(IsStoreFull: true),
        HealthCause.SlowApply => new(ApplyLagMicros: 500_000),
        _ => new(700_000, 700_000, StalledWriteMicros: 700_000),
    };

    private void SetLinksOfLastNode(long roundTrip)
    {
        foreach (int peer in Nodes[..2]) _roundTrips[(peer, 2)] = _roundTrips[(2, peer)] = roundTrip;
    }

    /// <summary>Lets time pass, and returns the cause in each node's verdict.</summary>
    private string After(int seconds)
    {
        for (int tick = 0; tick < 10 * seconds; tick++)
        {
            _now += 100_000;
            foreach (int node in Nodes) Tick(node);
        }

        return string.Join(' ', _models.Select(model => model.Verdict.Cause));
    }

    private void Tick(int node)
    {
        _models[node].Tick(_now, _signs[node]);
        foreach (int peer in Nodes.Where(peer => peer != node))
        {
            _models[node].Watch(_now, Some.Node(peer));
            long roundTrip = _roundTrips.GetValueOrDefault((node, peer), FastRoundTrip);
            if (roundTrip != Cut) _models[peer].OnHeartbeat(_now, Some.Node(node), OverTheWire(node, Some.Node(peer)), roundTrip);
        }
    }

    private HealthReport OverTheWire(int from, NodeId to)
    {
        ByteWriter writer = new();
        _models[from].ReportTo(to).Write(writer);
        Assert.Equal(HealthReport.Bytes, writer.Written.Length);
        ByteReader reader = new(writer.ToArray());
        return HealthReport.Read(ref reader);
    }
}
