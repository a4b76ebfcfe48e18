using RaftKv.MultiRaft.Wire;

namespace RaftKv.Controller.Tests.Scheduling;

public sealed class PurgingNodeTests
{
    [Fact]
    public void A_large_shard_is_split_only_when_its_nodes_have_cleaned_up_after_other_splits()
    {
        Script script = new("nodes a b c; shards abc abc bca cab; shard 2 size 1025");
        script.Cluster.Nodes[Script.Id("c")].IsPurging = true;
        Assert.Equal(["nothing"], script.Run("plan"));
        Assert.Contains("It is not split: c is still cleaning up after another split.", script.Run("why shard 2"));
        script.Cluster.Nodes[Script.Id("c")].IsPurging = false;
        Assert.StartsWith("split s2", Assert.Single(script.Run("plan")), StringComparison.Ordinal);
    }

    [Fact]
    public void A_shard_of_more_than_twice_the_limit_does_not_wait_for_a_purge()
    {
        Script script = new("nodes a b c; shards abc abc bca cab; shard 2 size 2100");
        script.Cluster.Nodes[Script.Id("c")].IsPurging = true;
        Assert.StartsWith("split s2", Assert.Single(script.Run("plan")), StringComparison.Ordinal);
    }

    [Fact]
    public void A_report_says_whether_the_node_is_purging()
    {
        ByteReader reader = new(Samples.Bytes(Samples.Report with { IsPurging = true }, ReportCodec.Write));
        Assert.True(ReportCodec.ReadReport(ref reader).IsPurging);
    }
}
