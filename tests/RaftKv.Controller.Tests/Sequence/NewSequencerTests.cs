using RaftKv.Contracts;
using RaftKv.Kv;
using RaftKv.MultiRaft;
using RaftKv.Raft;

namespace RaftKv.Controller.Tests;

public sealed class NewSequencerTests
{
    [Fact]
    public void A_sequencer_that_has_given_out_nothing_has_an_update_for_a_node_that_knows_nothing() =>
        Assert.True(new Sequencer(bound: 0, since: 0).IsAfter(default));

    [Fact]
    public void A_write_is_refused_in_time_if_the_sequencer_on_its_node_cannot_commit()
    {
        AgentNode node = new(first: state => state with { Version = Releases.Newest.Version, Since = 0 });
        node.AcknowledgesEntries = false;
        node.Pass(3_000, node.AcknowledgeAsN2);
        node.Host.Worker.Propose(node.Now, AgentNode.Shard, Releases.Newest.Level, KvRequest.AdoptCommand, null);
        node.Settle();
        AgentNode.PutCall put = node.Put(endsWithoutLeader: true);
        node.Pass(10_000, node.AcknowledgeAsN2);
        Assert.True(node.Host.Worker.Find(GroupId.Controller) is { Role: Role.Leader, IsSettledLeader: false });
        Assert.Equal(ErrorCode.NoLeader, put.Response?.Error);
    }
}
