using RaftKv.Contracts;
using RaftKv.MultiRaft;
using RaftKv.MultiRaft.Wire;
using RaftKv.Raft;

namespace RaftKv.Controller.Tests;

public sealed class LeadershipReportTests
{
    [Fact]
    public void A_quorum_is_as_near_as_its_farthest_member()
    {
        Assert.Equal(0, LeadershipReporter.QuorumOf([]));
        Assert.Equal(5, LeadershipReporter.QuorumOf([90, 5]));
        Assert.Equal(7, LeadershipReporter.QuorumOf([90, 5, 7]));
        Assert.Equal(7, LeadershipReporter.QuorumOf([90, null, 5, 7]));
        Assert.Null(LeadershipReporter.QuorumOf([null, null, 5, null]));
    }

    [Theory]
    [InlineData(6, 5, 5L)]
    [InlineData(6, 3, null)]
    [InlineData(5, 5, null)]
    public void Neighbours_are_reported_for_more_than_three_replicas_once_the_upgrade_is_final(byte version, int replicas, long? expected)
    {
        long? micros = LeadershipReporter.NeighbourOf(new(new ClusterSettings(replicas)) { Version = version }, [90, null, 5, 80]);
        ByteWriter writer = new();
        ReportCodec.Write(writer, Samples.Report with { Leadership = new(80, Pressure.None, []) { NeighbourMicros = micros } });
        ByteReader reader = new(writer.ToArray());
        Assert.Equal(expected, ReportCodec.ReadReport(ref reader).Leadership!.NeighbourMicros);
    }

    [Theory]
    [InlineData(1, 2, false)]
    [InlineData(1, 3, false)]
    [InlineData(2, 3, true)]
    [InlineData(2, 5, false)]
    [InlineData(3, 5, true)]
    public void Full_links_are_pressure_only_if_every_quorum_needs_one(int fullLinks, int voters, bool isPressure) =>
        Assert.Equal(isPressure, LeadershipReporter.BlockQuorum(fullLinks, voters));

    [Fact]
    public void A_held_upgrade_reports_nothing_new_and_refuses_the_setting()
    {
        Assert.Null(ReportAfter(At(Feature.UniqueLeases.Version), millis: 2_000));
        Script script = new("nodes a b c; shards abc abc");
        script.Cluster.State = script.Cluster.State with { Version = Feature.UniqueLeases.Version };
        Assert.Same(ErrorCode.UpgradeUnfinished, script.Ask(Script.Parse(["set", "Leaders", "1"])).Error);
    }

    [Fact, Trait("Stage", "long")]
    public void A_pin_goes_to_the_leader_and_is_reported_for_an_hour()
    {
        AgentNode node = At(Feature.Gathering.Version);
        LeaderPin pin = new(new(7), new(3));
        node.Agent.PinLeader(AgentNode.N2, pin);
        node.Agent.PinLeader(AgentNode.N2, pin with { Term = new(2) });
        Assert.NotEmpty(node.Sent(ControlKind.PinLeader));
        Assert.Equal([pin], ReportAfter(node, millis: 3_598_000)!.Pins);
        Assert.Empty(ReportAfter(node, millis: 5_000)!.Pins);
    }

    [Theory]
    [InlineData(31, true)]
    [InlineData(30, false)]
    public void A_pin_ends_with_its_term(ulong term, bool isPinned)
    {
        ShardRecord shard = Samples.State.Shards[new GroupId(6)];
        NodeReport report = Samples.Report with { Leadership = new(null, Pressure.None, [new(shard.Id, new(term))]) };
        Census census = new(Samples.State, Pace.Default, 0, [new(Samples.Facts.Id, 0, report)], []);
        Assert.Equal(isPinned, census.ToView().Shards[shard.Id].IsPinned);
    }

    private static AgentNode At(byte version) => new(state => state with { Version = version });

    private static LeadershipReport? ReportAfter(AgentNode node, long millis)
    {
        node.Pass(millis);
        ByteReader reader = new(node.Sent(ControlKind.Report).Last());
        return ReportCodec.ReadReport(ref reader).Leadership;
    }
}
