using RaftKv.Contracts.Health;
using RaftKv.MultiRaft;

namespace RaftKv.Controller.Tests;

public sealed class HeldUpgradeTests
{
    [Theory]
    [InlineData(2, "1.1", 1, "users")]
    [InlineData(3, "1.2", 2, "merges")]
    [InlineData(4, "1.3", 3, "one Raft term in etcd's API")]
    [InlineData(5, "1.4", 4, "expiry that uses fewer revisions")]
    [InlineData(6, "1.5", 5, "the setting first-split")]
    public void A_hold_keeps_the_level_of_its_release_and_lists_all_later_features(byte version, string release, byte level, string first)
    {
        AgentNode node = HeldAt(version);
        var (heldAt, _, features) = Assert.IsType<UpgradeHold>(node.Agent.Hold);
        Assert.Equal((release, level, first), (heldAt, node.Host.Worker.FeatureLevelOf(AgentNode.Shard), features[0]));
        Assert.Contains("the setting first-split", features);
    }

    [Fact]
    public void A_hold_at_release_1_6_keeps_the_level_that_it_can_apply()
    {
        AgentNode node = HeldAt(Releases.V1_6.Version);
        Assert.Equal(Releases.V1_6.Level, node.Host.Worker.FeatureLevelOf(AgentNode.Shard));
        Assert.Contains("puts with keepTtl", Assert.IsType<UpgradeHold>(node.Agent.Hold).Waiting);
    }

    [Theory]
    [InlineData(0)]
    [InlineData(1)]
    public void A_final_upgrade_is_not_held_even_if_it_is_to_a_later_release(int later) =>
        Assert.Null(HeldAt((byte)(Releases.Newest.Version + later)).Agent.Hold);

    [Fact]
    public void A_refused_node_and_one_of_the_previous_release_prevent_finalizing()
    {
        AgentNode node = HeldAt(Feature.Budget.Version);
        node.Links.TooOld.Add(AgentNode.N2);
        node.Links.OlderProtocols[AgentNode.N3] = Releases.V1_6.Protocol;
        Assert.Equal(["n2", "n3"], node.Agent.OutdatedNodes(node.Now).Order(StringComparer.Ordinal));
    }

    private static AgentNode HeldAt(byte version)
    {
        AgentNode node = new(state => state with { Version = version });
        node.Links.UpgradeHolders.Add(AgentNode.N3);
        node.Pass(100);
        return node;
    }
}
