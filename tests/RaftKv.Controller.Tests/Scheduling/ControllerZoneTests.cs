namespace RaftKv.Controller.Tests;

public sealed class ControllerZoneTests
{
    /// <param name="zones">The zone of each node, from node a on.</param>
    [Theory]
    [InlineData("xxxyz", "", 3)]
    [InlineData("xxxxxxyz", "", 3)]
    [InlineData("xxyyz", "", 5)]
    [InlineData("xxxxyyz", "", 5)]
    [InlineData("xxxwyz", "", 5)]
    [InlineData("xxxyyz", "silence e; pass 600", 3)]
    [InlineData("xxyyz", "silence d; pass 600", 3)]
    [InlineData("xxxyyz", "silence e; pass 600; settle; revive e", 5)]
    [InlineData("xxxyyz", "ask drain e", 3)]
    public void The_controller_survives_the_loss_of_any_zone_whenever_the_shards_do(string zones, string trouble, int voters)
    {
        ClusterView view = Settled(zones, trouble);
        Assert.Equal(voters, view.State.Shards[default].Voters.Length);
        foreach (ShardRecord group in view.State.Shards.Values)
        {
            NodeStatus[] running = [.. group.Voters.Select(voter => view.Nodes[voter.Node]).Where(node => node.IsUp)];
            Assert.All(zones, lost => Assert.True(2 * running.Count(node => node.Record.Facts.Zone != $"{lost}") > group.Voters.Length));
        }
    }

    [Theory]
    [InlineData("xxxyy", "")]
    [InlineData("xxxxx", "")]
    [InlineData("xxxyz", "ask set Replicas 5")]
    [InlineData("xxyyz", "silence d; pass 5")]
    public void It_keeps_five_voters_if_fewer_would_not_help_or_a_node_only_restarts(string zones, string trouble) =>
        Assert.Equal(5, Settled(zones, trouble).WantedVoters(default));

    private static ClusterView Settled(string zones, string trouble)
    {
        string nodes = string.Join(' ', zones.Select((zone, i) => $"{(char)('a' + i)},zone={zone}"));
        return new Script($"nodes {nodes}; shards abcde abc*4; release 1.4; sequence; settle; {trouble}; settle").Cluster.View();
    }
}
