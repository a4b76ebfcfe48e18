using RaftKv.Contracts;
using RaftKv.Controller;
using RaftKv.Node.Services;

namespace RaftKv.Node.Tests.Cluster;

public sealed class ClusterDocumentsTests
{
    /// <summary>A node reports zero while its disk has only just fallen below the floor.</summary>
    [Theory]
    [InlineData(1, false)]
    [InlineData(0, true)]
    [InlineData(-1, true)]
    public void A_replica_is_shown_as_full_from_the_first_report_without_room(long roomBytes, bool isFull)
    {
        ClusterState state = ClusterState.Initial(ShardMap.Initial(["n1"], shards: 1, replicas: 1), ["n1"]);
        NodeRecord node = state.Members.Single();
        ShardRecord shard = state.Shards.Values.Last();
        ClusterView view = new(state, Pace.Default, 0, [], []);
        view.Nodes.Add(node.Id, new NodeStatus(node, NodeHealth.Up, 0, new NodeReport(node.Facts, roomBytes)));
        view.Shards.Add(shard.Id, new ShardStatus(shard, node.Id, null));
        Assert.Equal(isFull, ClusterDocuments.Shards(view).Shards.Single().Replicas.Single().IsDiskFull);
    }
}
