namespace RaftKv.Controller.Tests;

public sealed class ClusterSummaryTests
{
    private readonly Script _script = new("nodes a b c; shards abc abc bca");

    private ClusterSummary Summary => ClusterSummary.Of(_script.Cluster.View());

    [Fact]
    public void The_numbers_follow_a_node_that_dies_is_removed_and_is_replaced()
    {
        ClusterSummary well = new(3, 0, 0, Shards: 2, 0, 0, 0, WantedReplicas: 3, 0, 0);
        Assert.Equal(well, Summary);
        _script.Run("silence c");
        Assert.Equal(well with { NodesUp = 2, NodesSuspect = 1, DegradedShards = 3 }, Summary);
        _script.Run("pass 300; ask remove c; plan; pass 5");
        Assert.Equal(well with { NodesUp = 2, NodesDown = 1, ShardsMissingVoters = 2, DegradedShards = 2, OpenOperations = 1 }, Summary);
        _script.Cluster.Commit(Bookkeeping.Of(_script.Cluster.View()));
        _script.Run("nodes d; settle");
        Assert.Equal(well, Summary);
    }

    [Fact]
    public void Lag_a_stopped_replica_and_a_shard_without_a_leader_are_counted()
    {
        _script.Run("shard 1 lags-on b; damage 2 c 0");
        Assert.Equal((10_000, 1, 0), (Summary.LagEntries, Summary.DegradedShards, Summary.LeaderlessShards));
        _script.Run("damage 2 b 0");
        Assert.Equal(1, Summary.LeaderlessShards);
    }
}
