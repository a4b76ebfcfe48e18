using RaftKv.Contracts;
using RaftKv.MultiRaft;

namespace RaftKv.Kv.Tests.Routing;

/// <summary>
/// Tests the cross-shard behaviour that needs a real router or replica. The test plays the sequencer and the shards on other nodes. The
/// plans have their own tests in the CrossShard folder.
/// </summary>
public sealed class CrossShardTests
{
    private readonly RouterNode _node = new(ShardMap.Initial(["n2", "n3"], 2, 1));
    private readonly ScriptedSequencer _sequencer;

    public CrossShardTests()
    {
        _node.Knows(RouterNode.N2, RouterNode.N3);
        _node.Router.Sequence.Link = _sequencer = new ScriptedSequencer(_node);
        _ = new CrossShardCalls(_node.Router, _node.Host.Worker, Limits.Default);
        _node.Router.Map.Since = 0;
    }

    [Fact]
    public void A_read_takes_no_revision_that_was_requested_before_it_began()
    {
        Read();
        Read();
        _sequencer.Answer(newest: 50);
        Assert.Equal(50UL, BarrierOf(Assert.Single(_node.TakeForwards())).At);
        _sequencer.Answer(newest: 60);
        Assert.Equal(60UL, BarrierOf(Assert.Single(_node.TakeForwards())).At);
    }

    [Fact]
    public void A_node_that_has_missed_the_adoption_repeats_a_read_at_the_revision_of_the_cluster()
    {
        _node.Router.Map.Since = null;
        TestCall read = Read();
        Answer(KvOperation.ReadTxn, new KvResponse { Revision = 20, LacksReadRevision = true });
        Assert.Null(read.Response);
        _sequencer.Answer(newest: 50);
        Assert.Equal(50UL, BarrierOf(Assert.Single(_node.TakeForwards())).At);
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void A_part_whose_coordinator_has_gone_ends_as_its_home_says(bool isCommitted)
    {
        RouterNode node = new(ShardMap.Initial(["n1", "n2"], 2, 1));
        CrossShardCalls crossShard = new(node.Router, node.Host.Worker, Limits.Default);
        node.Knows(RouterNode.N2);
        node.After(2 * RouterNode.NeverMicros);
        node.Router.Map.Since = 0;
        KvRequest txn = new(KvOperation.Txn, default, new KvTxn([], [new KvRequest(KvOperation.Put, node.KeyIn(1))], []).Encode());
        TxnPart part = new(new TxnId(5, 1, 1, 0), 1, txn.Encode()) { Home = ulong.MaxValue };
        node.Host.Worker.Propose(node.Now, node.Group.Group, FeatureLevel.WithBudget, KvRequest.AdoptCommand, null);
        node.Host.Worker.Propose(node.Now, node.Group.Group, FeatureLevel.WithBudget, part.As(KvOperation.Prepare).Encode(), null, 10);
        for (int look = 0; look < 2; look++)
        {
            node.After(1_000_000);
            crossShard.OnTick(node.Now);
        }

        node.Settle();
        SentForward asked = Assert.Single(node.TakeForwards());
        node.Answered(asked.To, asked.Number, new KvResponse { Decision = isCommitted ? new TxnDecision(20, [true]) : null });
        var shard = (KvStateMachine)node.Host.Worker.MachineOf(node.Group.Group)!;
        Assert.Equal((false, isCommitted), (shard.Unfinished.HasTransactions, shard.Get(node.KeyIn(1)).Value is not null));
    }

    private static ReadBarrier BarrierOf(SentForward sent) => ReadBarrier.Unwrap(KvRequest.Decode(sent.Request).Value).Barrier;

    private TestCall Read() => _node.Call(
        new KvRequest(KvOperation.ReadTxn, default, new KvTxn([], [new KvRequest(KvOperation.Get, _node.KeyIn(1))], []).Encode()));

    private void Answer(KvOperation expected, KvResponse response)
    {
        SentForward sent = Assert.Single(_node.TakeForwards());
        Assert.Equal(expected, KvRequest.Decode(sent.Request).Operation);
        _node.Answered(sent.To, sent.Number, response);
    }
}
