using RaftKv.Contracts;
using RaftKv.Kv;
using RaftKv.Raft;

namespace RaftKv.Controller.Tests;

public sealed class SizeReportTests
{
    [Fact]
    public void A_returning_leader_reports_the_current_size_even_if_it_is_asleep()
    {
        AgentNode node = new();
        node.Pass(3_000);
        ShardSizes sizes = new(node.Host.Worker);
        KvStateMachine machine = (KvStateMachine)node.Host.Worker.MachineOf(AgentNode.Shard)!;
        long before = ReportedIn(term: 1);

        Assert.True(node.Put().IsApplied);
        Assert.NotEqual(before, machine.Size.DataBytes);
        Assert.Equal(before, ReportedIn(term: 1));
        Assert.Equal(machine.Size.DataBytes, ReportedIn(term: 3));

        long ReportedIn(ulong term)
        {
            ShardRecord shard = node.Agent.State.Shards[AgentNode.Shard];
            ShardReport report = new(shard.Id, new Term(term), shard.Epoch, shard.Members);
            return sizes.AddTo(report, machine, isAsleep: true, node.Agent.State).Bytes;
        }
    }

    [Theory]
    [InlineData(7, false)]
    [InlineData(8, true)]
    public void A_leader_reports_the_purge_of_its_shard_once_all_nodes_can_read_that(byte version, bool reports)
    {
        AgentNode node = new();
        node.Pass(3_000);
        ShardSizes sizes = new(node.Host.Worker);
        KvStateMachine machine = (KvStateMachine)node.Host.Worker.MachineOf(AgentNode.Shard)!;
        ShardRecord shard = node.Agent.State.Shards[AgentNode.Shard];
        Assert.False(IsReported());
        machine.BecomeShard(new HashRange(0, 1UL << 63), shard.Epoch);
        Assert.Equal(reports, IsReported());

        bool IsReported()
        {
            ShardReport report = new(shard.Id, new Term(1), shard.Epoch, shard.Members);
            return sizes.AddTo(report, machine, isAsleep: false, node.Agent.State with { Version = version }).IsPurging;
        }
    }
}
