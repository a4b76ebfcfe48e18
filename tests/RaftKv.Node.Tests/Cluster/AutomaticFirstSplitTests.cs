using System.Text.Json;
using RaftKv.Node.Tests.Support;

namespace RaftKv.Node.Tests.Cluster;

/// <summary>Tests <c>--initial-shards auto</c> on real nodes.</summary>
public sealed class AutomaticFirstSplitTests
{
    [Theory, Trait("Stage", "long")]
    [InlineData(null, "8", "auto")]
    [InlineData("auto", "8", "auto")]
    [InlineData("1", "auto", "manual")]
    public async Task Only_the_first_start_decides(string? first, string later, string setting)
    {
        await using TestCluster cluster = TestCluster.Make(nodes: 1);
        NodeUnderTest node = cluster.Nodes[0];
        foreach (string? shards in (string?[])[first, later])
        {
            Start(node, shards);
            await node.WaitReadyAsync();
            await Wait.UntilAsync($"first-split is {setting}", async () =>
                (await node.AskAsync("GET /v1/admin/config")).Text.Contains($"\"{setting}\"", StringComparison.Ordinal)
            );
            Assert.Equal(1, await DataShardsAsync(node));
            await node.TerminateAsync();
        }
    }

    [Fact]
    public async Task Initial_members_that_disagree_refuse_each_other()
    {
        await using TestCluster cluster = TestCluster.Make(nodes: 2, shards: 1);
        Start(cluster.Nodes[0], "auto");
        Start(cluster.Nodes[1], "1");
        foreach (NodeUnderTest node in cluster.Nodes)
            await node.SaysAsync("has another release, --initial-shards");
    }

    [Fact, Trait("Stage", "long")]
    public async Task The_only_shard_splits_under_load_although_its_leader_dies_meanwhile()
    {
        await using TestCluster cluster = TestCluster.Make(nodes: 3);
        foreach (NodeUnderTest node in cluster.Nodes)
            Start(node, "auto");
        await cluster.WaitReadyAsync();
        NodeUnderTest leader = await cluster.LeaderAsync(),
            survivor = cluster.Others(leader).First();
        WriteLoad load = new(cluster.Nodes, clients: 4);
        await survivor.DoAsync("PATCH /v1/admin/config", """{"maxShardBytes":65536}""");
        for (int key = 0; key < 20; key++)
            await Client.PutAsync(survivor.Url, $"ballast/{key}", new string('x', 4_000));

        await Wait.UntilAsync("the split has begun", async () =>
            (await survivor.AskAsync("GET /v1/admin/operations")).Text.Contains("\"split\"", StringComparison.Ordinal)
        );
        await leader.KillAsync();
        await Wait.UntilAsync("the split is done", async () => await DataShardsAsync(survivor) > 1);
        leader.Start(arguments: ArgumentsOf(leader, "auto"));
        await leader.WaitReadyAsync();
        await load.MoreAppliedAsync(50);
        await load.StopAsync();
        await load.CheckAsync(cluster.Nodes);
    }

    private static string[] ArgumentsOf(NodeUnderTest node, string? shards)
    {
        string[] arguments = node.Arguments;
        int option = Array.IndexOf(arguments, "--initial-shards");
        string[] others = [.. arguments[..option], .. arguments[(option + 2)..]];
        return shards is null ? others : [.. others, "--initial-shards", shards];
    }

    private static void Start(NodeUnderTest node, string? shards) => node.Start(arguments: ArgumentsOf(node, shards));

    private static async Task<int> DataShardsAsync(NodeUnderTest node) =>
        await node.AskAsync("GET /v1/admin/shards") is { Status: 200, Json: JsonElement list }
            ? list.GetProperty("shards").GetArrayLength() - 1
            : 0;
}
