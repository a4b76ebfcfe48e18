using RaftKv.MultiRaft;
using RaftKv.MultiRaft.Wire;
using RaftKv.Raft;

namespace RaftKv.Kv.Tests.Routing;

/// <summary>A leader chooses who gets the position of a write from n4, which has no replica. Only the follower n2 is in step.</summary>
public sealed class NeighbourPositionTests
{
    [Fact]
    public void The_follower_in_the_origins_zone_gets_it() =>
        Assert.Equal([RouterNode.N2], Receivers(Releases.Newest.Level, "a", "b", "c", "b"));

    [Theory]
    [InlineData("a,,c,"), InlineData("a,b,c,c"), InlineData("a,a,c,a")]
    public void Nobody_gets_it_unless_a_follower_in_step_is_nearer_than_the_leader(string zones) =>
        Assert.Empty(Receivers(Releases.Newest.Level, zones.Split(',')));

    [Fact]
    public void Nobody_gets_it_until_the_upgrade_is_final() => Assert.Empty(Receivers(Feature.Pairs.Level, "a", "b", "c", "b"));

    private static NodeId[] Receivers(byte level, params string[] zones)
    {
        RouterNode node = RouterNode.LeaderOfThree();
        NodeId origin = RouterNode.NodeOf("n4");
        node.Host.Connect(node.Router, new ClusterAtLevel(level));
        node.Knows(origin);
        node.Label(zones);
        node.Tick();
        LogIndex before = node.Group.LastIndex;
        KvRequest put = new(KvOperation.Put, node.KeyIn(1));
        node.Deliver(origin, FrameKind.Forward, RouterNode.ForwardBody(1, put, originBoot: RouterNode.BootOf(origin)));
        Assert.Equal(before.Next, node.Group.LastIndex);
        return [.. node.Links.Take().Where(static frame => frame.Kind == FrameKind.NeighbourPositions).Select(static frame => frame.To)];
    }
}
