using NodeCalls = RaftKv.TestSupport.Nodes.Client;

namespace RaftKv.Shardctl.Tests;

/// <summary>What docs/operating/disks.md promises of copies of data directories, at real nodes.</summary>
[Trait("Stage", "long")]
public sealed class OlderCopyTests
{
    [Fact]
    public async Task All_directories_may_go_back_together_but_one_alone_is_denied_and_comes_back_by_joining()
    {
        await using TestCluster cluster = await TestCluster.StartAsync(3);
        NodeUnderTest old = cluster.Nodes[2];
        await WriteAndStopAsync("first");
        foreach (NodeUnderTest node in cluster.Nodes) Copy(node.Directory, node.Directory + ".copy");
        await StartAsync(cluster.Nodes);
        await WriteAndStopAsync("second");

        foreach (NodeUnderTest node in cluster.Nodes) Copy(node.Directory + ".copy", node.Directory);
        await StartAsync(cluster.Nodes);
        Assert.Equal("first", await NodeCalls.GetAsync(old.Url, "key"));
        await WriteAndStopAsync("third");

        // The others have restarted, so only what they have stored can tell.
        Copy(old.Directory + ".copy", old.Directory);
        await StartAsync([.. cluster.Others(old)]);
        old.Start();
        Assert.Equal(1, await old.WaitForExitAsync());
        Assert.Contains("is an older copy", await File.ReadAllTextAsync(Path.Combine(old.Directory, "denied")), StringComparison.Ordinal);
        old.Start();
        Assert.Equal(1, await old.WaitForExitAsync());
        Assert.Equal(2, old.Output.Split('\n').Count(line => line.StartsWith("raftkv-node: this data directory is an older copy", StringComparison.Ordinal)));

        Directory.Delete(old.Directory, recursive: true);
        old.Start(arguments: old.Joining(cluster.Nodes[0].PeerPort));
        await old.SaysAsync("shardctl node remove n3");
        await cluster.Nodes[0].OrderAsync("/v1/admin/nodes/n3/remove");
        await old.WaitReadyAsync();
        await old.SeesVotersAsync("n1", "n2", "n3");
        Assert.Equal("third", await NodeCalls.GetAsync(old.Url, "key"));

        async Task WriteAndStopAsync(string value)
        {
            Assert.Equal(Outcome.Applied, await NodeCalls.PutAsync(old.Url, "key", value));
            await cluster.WaitLevelAsync();

            // A shard sleeps after five idle seconds. By then the nodes have stored each other's positions.
            await Wait.UntilAsync("the shard sleeps", async () => (await NodeCalls.GetJsonAsync(old.Url, "/debug/groups/1")).GetProperty("asleep").GetBoolean());
            foreach (NodeUnderTest node in cluster.Nodes) await node.KillAsync();
        }
    }

    private static async Task StartAsync(NodeUnderTest[] nodes)
    {
        foreach (NodeUnderTest node in nodes) node.Start();
        foreach (NodeUnderTest node in nodes) await node.WaitReadyAsync();
    }

    private static void Copy(string from, string to)
    {
        if (Directory.Exists(to)) Directory.Delete(to, recursive: true);
        foreach (string file in Directory.GetFiles(from, "*", SearchOption.AllDirectories))
        {
            string target = Path.Combine(to, Path.GetRelativePath(from, file));
            Directory.CreateDirectory(Path.GetDirectoryName(target)!);
            File.Copy(file, target);
        }
    }
}
