using RaftKv.Contracts;

namespace RaftKv.Node.Tests.Memory;

/// <summary>The node plans for far more memory than its heap may take, so ordinary clients exhaust the heap.</summary>
public sealed class OutOfMemoryTests
{
    [Fact, Trait("Stage", "long")]
    public Task A_heap_full_of_large_values_ends_the_node_with_its_own_code() =>
        ExitsAsync(static (load, cancel) => load.LargePutsAsync(64, 1_000, cancel));

    /// <summary>These allocations are small, and the web server would catch their failure.</summary>
    [Fact, Trait("Stage", "long")]
    public Task A_heap_full_of_watchers_ends_the_node_with_its_own_code() =>
        ExitsAsync(static (load, cancel) => HeavyLoad.ManyAsync(8, 4_000, i => load.WatchAsync(i, "k", cancel), cancel));

    private static async Task ExitsAsync(Func<HeavyLoad, CancellationToken, Task> fill)
    {
        await using TestCluster cluster = TestCluster.Make(1, shards: 1, ["--memory-bytes", "16GiB"]);
        NodeUnderTest node = cluster.Nodes[0];
        node.Start(before: ["env", $"DOTNET_GCHeapHardLimit={40 * Limits.Mebi:x}"]);
        await node.WaitReadyAsync();
        node.ExpectExit();

        using CancellationTokenSource stop = new();
        using HeavyLoad load = new(cluster.Nodes);
        Task filling = fill(load, stop.Token);
        int code = await node.WaitForExitAsync();
        await stop.CancelAsync();
        await filling.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        Assert.True(code == 87, $"exit code {code}: {node.Output}");
        string reason = Assert.Single(node.Output.Split('\n'), line => line.Contains("fatal:", StringComparison.Ordinal));
        Assert.Contains("out of memory: an allocation failed, with a heap limit of 40 MiB", reason, StringComparison.Ordinal);
        TestContext.Current.TestOutputHelper!.WriteLine(reason);
    }
}
