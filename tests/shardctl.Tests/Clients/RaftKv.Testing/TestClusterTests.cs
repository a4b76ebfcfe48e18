using System.Runtime.InteropServices;
using RaftKv.Client;
using RaftKv.Testing;
using RaftKv.Testing.Processes;

namespace RaftKv.Shardctl.Tests.Clients;

/// <summary>These tests run the node of this build. build/dist-test.sh runs the one in the package.</summary>
public sealed class TestClusterTests
{
    [Fact, Trait("Stage", "long")]
    public async Task A_cluster_serves_through_kills_pauses_and_restarts_and_leaves_nothing_behind()
    {
        await using RaftKvTestCluster cluster = await ClientCluster.StartAsync(3, shards: 2);
        await cluster.Client.PutStringAsync("a", "one");

        RaftKvTestNode leader = await cluster.GetLeaderAsync(2);
        using NodeClient asking = new(Wait.Limit);
        Assert.Contains((await asking.StatusAsync(leader.Endpoint)).Groups, group => group is { Shard: 2, IsLeader: true });
        await Assert.ThrowsAsync<ArgumentOutOfRangeException>(() => cluster.GetLeaderAsync(3));

        RaftKvTestNode killed = await cluster.KillLeaderAsync(shard: 0);
        Assert.Equal([killed], cluster.Nodes.Where(node => !node.IsRunning));
        await Assert.ThrowsAsync<InvalidOperationException>(() => killed.PauseAsync());
        await cluster.Client.PutStringAsync("a", "two");
        await killed.RestartAsync();
        Assert.True(await asking.IsReadyAsync(killed.Endpoint));

        RaftKvTestNode paused = await cluster.GetLeaderAsync();
        await paused.PauseAsync();
        Assert.True(Signals.IsStopped(paused.Process.Process!.Id));
        Assert.NotSame(paused, await cluster.GetLeaderAsync());
        Assert.Equal("two", await cluster.Client.GetStringAsync("a"));
        await paused.ResumeAsync();
        Assert.True(await asking.IsReadyAsync(paused.Endpoint));

        // The first of these restarts must return although there is no quorum.
        foreach (RaftKvTestNode node in cluster.Nodes) await node.KillAsync();
        foreach (RaftKvTestNode node in cluster.Nodes) await node.RestartAsync();
        Assert.Equal("two", await cluster.Client.GetStringAsync("a"));

        int[] processes = [.. cluster.Nodes.Select(node => node.Process.Process!.Id)];
        await paused.PauseAsync();
        await cluster.DisposeAsync();
        Assert.DoesNotContain(processes, process => Directory.Exists($"/proc/{process}"));
        Assert.False(Directory.Exists(Path.GetDirectoryName(paused.Process.Setup.Directory)));
        Assert.Equal(3, killed.Log.Split('\n').Count(line => line.Contains($"Node {killed.Name} of cluster", StringComparison.Ordinal)));
        await Assert.ThrowsAsync<ObjectDisposedException>(() => paused.RestartAsync());
    }

    [Fact]
    public async Task A_failed_start_throws_with_the_output_of_the_node()
    {
        var failure = await Assert.ThrowsAsync<InvalidOperationException>(() => ClientCluster.StartAsync(1, 1, "--tick-ms", "often"));
        Assert.Matches("^Node n1 exited with code 2:\n.*--tick-ms.*often", failure.Message);
    }

    [Fact]
    public async Task A_node_that_never_gets_ready_times_out()
    {
        await using Guardian folder = new();
        string program = Path.Combine(folder.DirectoryPath, "node");
        // The shell writes the script, because a file that this process holds open for writing cannot be executed.
        NodeProcess writer = new(NodeSetup.OfCluster("", 1, 1, [])[0], folder);
        writer.Start(["sh", "-c", "printf '#!/bin/sh\\nread -r never' >\"$0\" && chmod +x \"$0\"", program]);
        Assert.Equal(0, await writer.WaitForExitAsync());

        RaftKvTestClusterOptions options = new() { NodeProgram = program, Timeout = TimeSpan.FromMilliseconds(100) };
        var failure = await Assert.ThrowsAsync<TimeoutException>(() => RaftKvTestCluster.StartAsync(options));
        Assert.StartsWith("Waited 0.1 s for n1 to be ready.\n--- n1\n", failure.Message, StringComparison.Ordinal);
    }

    [Theory]
    [InlineData(0, 1, "Nodes must be from 1 to 15.", 0)]
    [InlineData(1, 4097, "Shards must be from 1 to 4096.", 4097)]
    public async Task A_bad_option_is_named_with_its_limit_and_value(int nodes, int shards, string message, int value)
    {
        var failure = await Assert.ThrowsAsync<ArgumentOutOfRangeException>(() => RaftKvTestCluster.StartAsync(nodes, shards));
        Assert.StartsWith(message, failure.Message, StringComparison.Ordinal);
        Assert.Equal(value, failure.ActualValue);
    }

    [Theory]
    [InlineData(false, Architecture.X64, "only on Linux")]
    [InlineData(true, Architecture.S390x, "this one is S390x")]
    public void Another_system_is_told_about_the_image(bool isLinux, Architecture architecture, string reason)
    {
        var failure = Assert.Throws<PlatformNotSupportedException>(() => NodeProgram.Find(null, isLinux, architecture, "."));
        Assert.Matches($@"{reason}.* image raftkv:\d+\.\d+\.\d+\. .*'make image'", failure.Message);
    }

    [Fact]
    public async Task A_build_without_a_node_says_where_it_has_looked()
    {
        var failure = await Assert.ThrowsAsync<FileNotFoundException>(() => RaftKvTestCluster.StartAsync());
        Assert.Contains(Path.Combine(AppContext.BaseDirectory, "runtimes"), failure.Message, StringComparison.Ordinal);
    }
}
