using System.Diagnostics;
using RaftKv.Kv;
using RaftKv.MultiRaft;
using RaftKv.Node.Tests.Support;
using RaftKv.Raft;
using RaftKv.Storage;

namespace RaftKv.Node.Tests.Upgrade;

/// <summary>What docs/operating/upgrade.md promises, with real nodes of the last release: <c>make upgrade-test</c>.</summary>
public sealed class UpgradeTests
{
    private const string LastRelease = "d19a109"; // 1.1
    private const byte LevelOfLastRelease = 1;
    private const int SnapshotEntries = 200;

    [Theory(Explicit = true)]
    [InlineData(1)]
    [InlineData(3)]
    public async Task Nodes_of_the_last_release_are_upgraded_one_by_one_under_load_and_can_go_back_until_the_last(int shards)
    {
        (string old, string today) = (await BuildLastReleaseAsync(), NodeUnderTest.Program);
        await using TestCluster cluster =
            TestCluster.Make(3, shards, "--snapshot-entries", $"{SnapshotEntries}", "--catch-up-entries", "100");
        (NodeUnderTest n1, NodeUnderTest n2, NodeUnderTest n3) = (cluster.Nodes[0], cluster.Nodes[1], cluster.Nodes[2]);
        foreach (NodeUnderTest node in cluster.Nodes) node.Start(program: old);
        await cluster.WaitReadyAsync();
        await n1.ControlledAsync();
        await using EtcdTraffic traffic = await EtcdTraffic.StartAsync(cluster.Nodes);
        List<WriteLoad> loads = [];
        await traffic.MoreAsync(50);

        await RestartAsync(n1, today, needsSnapshot: true); // From a leader of the last release.
        await RestartAsync(n2, today);
        await RestartAsync(n3, old, needsSnapshot: true); // From a leader of today.
        await RestartAsync(n2, old);
        await RestartAsync(n1, old, isKilled: true); // The last release replays a log of today.
        await RestartAsync(n1, today, isKilled: true);
        await RestartAsync(n2, today);
        await RestartAsync(n3, today);
        await traffic.MoreAsync(SnapshotEntries);

        await traffic.CheckAsync();
        foreach (WriteLoad load in loads) await load.CheckAsync(cluster.Nodes);
        await cluster.WaitLevelAsync();
        await Task.WhenAll(cluster.Nodes.Select(node => node.TerminateAsync()));
        Assert.True(FeatureLevel.Newest > LevelOfLastRelease);
        Assert.All(cluster.Nodes.SelectMany(LevelsOf), level => Assert.Equal(FeatureLevel.Newest, level));

        // Stops the node, starts that program on its directory, and makes it the leader of all shards.
        async Task RestartAsync(NodeUnderTest node, string program, bool needsSnapshot = false, bool isKilled = false)
        {
            WriteLoad load = new(cluster.Nodes, clients: 1, prefix: $"step-{loads.Count}");
            loads.Add(load);
            await traffic.MoreAsync(10);
            await (isKilled ? node.KillAsync() : node.TerminateAsync());
            Assert.All(LevelsOf(node), level => Assert.Equal(LevelOfLastRelease, level));
            await traffic.MoreAsync(needsSnapshot ? 2 * SnapshotEntries : 10);
            node.Start(program: program);
            await node.WaitReadyAsync();
            if (needsSnapshot) await Wait.UntilAsync($"{node.Name} has installed a snapshot", async () => await SnapshotsAsync(node) > 0);
            for (int shard = 1; shard <= shards; shard++) await LeadAsync(node, shard);
            await traffic.MoreAsync(30);
            await traffic.ExpectEqualReplicasAsync();
            await load.StopAsync();
            Assert.NotEqual(0, load.Applied);
            TestContext.Current.TestOutputHelper?.WriteLine($"{node.Name} runs {(program == old ? LastRelease : "today's build")}");
        }
    }

    private static async Task<int> SnapshotsAsync(NodeUnderTest node) =>
        (await Client.GetJsonAsync(node.Url, "/v1/status")).GetProperty("snapshots").GetProperty("installed").GetInt32();

    private static Task LeadAsync(NodeUnderTest node, int shard) => Wait.UntilAsync(
        $"{node.Name} leads shard {shard}",
        async () => (await node.PostAsync($"/v1/admin/shards/{shard}/transfer-leader", $$"""{"to":"{{node.Name}}"}""")).Status == 200,
        () => node.Output);

    /// <summary>The feature level in the store of each shard of a node that does not run.</summary>
    private static List<byte> LevelsOf(NodeUnderTest node)
    {
        using RocksEnvironment environment = new(1024 * 1024);
        List<byte> levels = [];
        foreach (string shard in Directory.GetDirectories(Path.Combine(node.Directory, "shards")))
        {
            GroupId group = new(ulong.Parse(Path.GetFileName(shard)));
            if (group.IsController) continue;

            // A store is a folder with a number. One that was replaced, or is being received, may lie beside it for a moment.
            string path = Directory.GetDirectories(shard)
                .Where(folder => File.Exists(Path.Combine(folder, "CURRENT")) && Path.GetFileName(folder).All(char.IsAsciiDigit))
                .MaxBy(folder => ulong.Parse(Path.GetFileName(folder)))!;
            using RocksOrderedStore store = RocksOrderedStore.OpenReadOnly(environment, path);
            levels.Add(ShardMeta.ReadFrom(store, group).FeatureLevel);
        }

        Assert.NotEmpty(levels);
        return levels;
    }

    private static async Task<string> BuildLastReleaseAsync()
    {
        using Process build = Process.Start(
            new ProcessStartInfo(DocumentExamples.PathOf("build/released-node.sh"), [LastRelease]) { RedirectStandardOutput = true })!;
        string? program = await build.StandardOutput.ReadLineAsync();
        await build.WaitForExitAsync();
        Assert.True(build.ExitCode == 0, $"build/released-node.sh {LastRelease} has ended with {build.ExitCode}");
        return program!;
    }
}
