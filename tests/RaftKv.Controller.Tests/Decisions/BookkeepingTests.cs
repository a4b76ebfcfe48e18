using RaftKv.Contracts;
using RaftKv.Raft;

namespace RaftKv.Controller.Tests;

public sealed class BookkeepingTests
{
    private static readonly GroupId Shard = new(1);
    private readonly Script _script = new("nodes a b c d; shards abc abc abc");

    [Theory]
    [InlineData("")]
    [InlineData("ask move 1 c d; silence d")]
    [InlineData("ask move 1 c d; ask cancel 1")]
    [InlineData("ask remove c")]
    [InlineData("ask split 1")]
    public void Without_news_nothing_is_recorded(string setup) => Assert.True(Bookkeeping.Of(After(setup)).IsEmpty);

    [Theory]
    [InlineData("room d 0", "the disk of node d has no room")]
    [InlineData("ask remove d", "node d is being removed")]
    [InlineData("silence d; pass 31", "node d is suspect")]
    [InlineData("shard 1 learner d; damage 1 d 0", "the new store on node d is damaged")]
    public void A_move_that_cannot_succeed_is_taken_back(string setup, string note)
    {
        ClusterOperation move = Assert.Single(Bookkeeping.Of(After($"shard 1 size 9000; ask move 1 c d; {setup}")).Operations);
        Assert.Equal((OperationState.Cancelling, note, 0L), (move.State, move.Note, move.EndedMillis));
    }

    [Theory]
    [InlineData("abd", 4, OperationState.Done)]
    [InlineData("abc", 3, OperationState.Undone)]
    public void A_cancelled_move_ends_as_the_shard_has_applied_it(string voters, ulong confVersion, OperationState end)
    {
        ClusterView view = After("ask move 1 c d; ask cancel 1");
        ShardReport report = new(Shard, new Term(1), new ShardEpoch(1, confVersion), Samples.Members(voters));
        view.Shards[Shard] = view.Shards[Shard] with { Report = report };
        ClusterChange change = Bookkeeping.Of(view);
        Assert.Equal([(end, view.WallMillis)], change.Operations.Select(move => (move.State, move.EndedMillis)));
        Assert.Equal([(report.Epoch, report.Members)], change.Shards.Select(shard => (shard.Epoch, shard.Members)));
    }

    [Fact]
    public void A_joint_configuration_is_neither_recorded_nor_taken_back()
    {
        ClusterView view = After("ask move 1 c d; room d 0");
        view.Shards[Shard] = view.Shards[Shard] with { Report = new(Shard, new Term(1), new ShardEpoch(1, 3), Samples.Members("abd/abc")) };
        Assert.True(Bookkeeping.Of(view).IsEmpty);
    }

    [Fact]
    public void A_split_is_done_when_the_child_has_a_leader()
    {
        ShardReport child = new(new GroupId(3), new Term(2), new ShardEpoch(2, 1), Samples.Members("abc"));
        ClusterChange change = Reported(After("ask split 1"), report => report with { Led = [child] });
        Assert.Equal([new HashRange(0, 1UL << 62), new HashRange(1UL << 62, 1UL << 63)], change.Shards.Select(shard => shard.Range));
        Assert.Equal(OperationState.Done, Assert.Single(change.Operations).State);
    }

    [Fact]
    public void A_new_address_is_recorded()
    {
        ClusterChange change = Reported(After(""), report => report with { Facts = report.Facts with { PeerAddress = "a:2" } });
        Assert.Equal([new NodeRecord(new NodeFacts("a", 1, "a:2"), HasMoved: true)], change.Nodes);
    }

    [Theory]
    [InlineData("drain", NodeState.Draining)]
    [InlineData("remove", NodeState.Removed)]
    public void Emptying_ends_when_the_node_holds_nothing(string verb, NodeState end)
    {
        _script.Cluster.Commit(Bookkeeping.Of(After($"ask {verb} d")));
        Assert.Equal(OperationState.Done, Assert.Single(_script.Cluster.State.Operations).State);
        Assert.Equal(end, _script.Cluster.State.NodeNamed("d")!.State);
    }

    private static ClusterChange Reported(ClusterView view, Func<NodeReport, NodeReport> change)
    {
        NodeStatus node = view.Nodes[Script.Id("a")];
        view.Nodes[node.Id] = node with { Report = change(node.Report!) };
        return Bookkeeping.Of(view);
    }

    private ClusterView After(string setup)
    {
        _script.Run(setup);
        return _script.Cluster.View();
    }
}
