using RaftKv.MultiRaft;
using RaftKv.MultiRaft.Wire;
using RaftKv.Raft;

namespace RaftKv.Kv.Tests.Routing;

/// <summary>A leader tells a follower where its forwarded write is, unless the caller must wait for the leader's own answer.</summary>
public sealed class WritePositionTests
{
    private readonly RouterNode _node = RouterNode.LeaderOfThree();

    public WritePositionTests()
    {
        _node.Host.Connect(_node.Router, new ClusterAtLevel(Feature.Pairs.Level));
        _node.Tick();
    }

    private KvRequest Put => new(KvOperation.Put, _node.KeyIn(1));

    [Fact]
    public void A_put_gets_its_position() => Assert.True(GetsPosition(Put));

    [Fact]
    public void A_revoke_gets_none() => Assert.False(GetsPosition(new LeaseRequest([new LeaseName(0, 7)]).As(KvOperation.Revoke)));

    [Fact]
    public void A_congested_leader_sends_none()
    {
        _node.After(RouterNode.NeverMicros / 4);
        Assert.True(_node.Host.Worker.IsCongested);
        Assert.False(GetsPosition(Put));
    }

    private bool GetsPosition(KvRequest write)
    {
        LogIndex before = _node.Group.LastIndex;
        _node.Forwarded(1, write);
        Assert.Equal(before.Next, _node.Group.LastIndex);
        return _node.Links.Take().Any(static frame => frame.Kind == FrameKind.Positions);
    }
}
