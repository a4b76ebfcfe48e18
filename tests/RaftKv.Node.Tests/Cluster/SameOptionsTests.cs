using System.Diagnostics;
using RaftKv.Node.Tests.Support;

namespace RaftKv.Node.Tests.Cluster;

/// <summary>Nodes as an orchestrator starts them: all with the same lists, at every start.</summary>
public sealed class SameOptionsTests
{
    [Fact, Trait("Stage", "long")]
    public async Task Nodes_found_join_and_come_back_with_an_empty_or_a_removed_disk()
    {
        await using TestCluster cluster = TestCluster.Make(3);
        await using NodeUnderTest fourth = cluster.Outsider("n4");
        NodeUnderTest[] all = [.. cluster.Nodes, fourth];
        NodeUnderTest first = all[0], third = all[2];

        foreach (NodeUnderTest founder in cluster.Nodes) Start(founder);
        await first.SaysAsync($"cannot ask 127.0.0.1:{fourth.PeerPort}, which may hold the cluster's data");
        Assert.Equal((1, "not ready"), await CheckReadyAsync(first));
        Start(fourth);
        foreach (NodeUnderTest node in all) await node.WaitReadyAsync();
        Assert.Equal((0, "ready"), await CheckReadyAsync(first));
        Assert.Equal(Outcome.Applied, await Client.PutAsync(fourth.Url, "kept", "value"));

        await first.OrderAsync("/v1/admin/nodes/n4/remove");
        Assert.Equal(0, await fourth.WaitForExitAsync());
        Assert.Equal((1, "not ready"), await CheckReadyAsync(fourth));
        Start(fourth);
        await fourth.SaysAsync("has emptied its data directory");
        await fourth.WaitReadyAsync();
        Assert.False(Directory.Exists(Path.Combine(fourth.Directory, "erased")));
        Assert.Equal("value", await Client.GetAsync(fourth.Url, "kept"));

        await third.KillAsync();
        Directory.Delete(third.Directory, recursive: true);
        Start(third);
        await third.SaysAsync("shardctl node remove n3");
        await first.OrderAsync("/v1/admin/nodes/n3/remove");
        await third.WaitReadyAsync();
        Assert.Equal("value", await Client.GetAsync(third.Url, "kept"));

        // Only the node that has joined still has its disk. The founders must not serve an empty store.
        foreach (NodeUnderTest founder in cluster.Nodes) await founder.KillAsync();
        foreach (NodeUnderTest founder in cluster.Nodes) Directory.Delete(founder.Directory, recursive: true);
        foreach (NodeUnderTest founder in cluster.Nodes) Start(founder);
        await Wait.UntilAsync("a founder has chosen to join", () => Task.FromResult(File.Exists(Path.Combine(first.Directory, "joined"))));
        Assert.Equal((1, "not ready"), await CheckReadyAsync(first));

        void Start(NodeUnderTest node) => node.Start(arguments:
        [
            "--name", node.Name, "--data-dir", node.Directory, "--initial-shards", "1",
            "--listen-client", $"127.0.0.1:{node.ClientPort}", "--listen-peer", $"127.0.0.1:{node.PeerPort}",
            "--initial-cluster", string.Join(',', cluster.Nodes.Select(founder => $"{founder.Name}=127.0.0.1:{founder.PeerPort}")),
            "--join", string.Join(',', all.Select(member => $"127.0.0.1:{member.PeerPort}")), "--may-found", "true", "--rejoin", "true",
        ]);
    }

    private static async Task<(int ExitCode, string? FirstLine)> CheckReadyAsync(NodeUnderTest node)
    {
        ProcessStartInfo start = new(NodeUnderTest.Program, "--check-ready") { RedirectStandardOutput = true };
        start.Environment["RAFTKV_LISTEN_CLIENT"] = $"0.0.0.0:{node.ClientPort}";
        using Process check = Process.Start(start)!;
        string? line = await check.StandardOutput.ReadLineAsync();
        await check.WaitForExitAsync();
        return (check.ExitCode, line);
    }
}
