using Grpc.Core;
using RaftKv.Contracts;
using RaftKv.Contracts.Etcd;
using RaftKv.Node.Options;
using RaftKv.Node.Tests.Etcd;

namespace RaftKv.Node.Tests.Memory;

/// <summary>Nodes in small control groups refuse what is too much for them, and never run out of memory.</summary>
public sealed class SmallContainerTests
{
    [Theory, Trait("Stage", "long")]
    [InlineData(0)]
    [InlineData(10_000)]
    public async Task Three_nodes_run_under_load_in_512_MiB_each(int keptEntries)
    {
        await using ContainedCluster cluster = await ContainedCluster.StartAsync(
            ResourcePlan.LoadBytes,
            "--snapshot-bytes",
            "16MiB",
            "--catch-up-entries",
            $"{keptEntries}"
        );
        Container away = cluster.Containers[2];
        await away.Node.SaysAsync("supports a max-entry-size of up to 64 MiB");
        Assert.Equal(
            78 * Limits.Mebi,
            (await Client.GetJsonAsync(away.Node.Url, "/v1/limits")).GetProperty("maxUntakenAnswerBytes").GetInt64()
        );

        using HeavyLoad all = new(cluster.Nodes),
            two = new(cluster.Nodes[..2]);
        await cluster.StepAsync("small keys", all.FillCachesAsync);
        await cluster.StepAsync("values of 1 MiB from 384 clients", cancel => all.LargePutsAsync(384, 384, cancel));
        await cluster.StepAsync("a range that sorts them all", async cancel =>
        {
            using EtcdClient etcd = new(away.Node.Url);
            RangeRequest sorted = new()
            {
                Key = EtcdClient.Bytes("large/"),
                RangeEnd = EtcdClient.Bytes("large0"),
                SortOrder = RangeRequest.Types.SortOrder.Descend,
            };
            RpcException refusal = await Assert.ThrowsAsync<RpcException>(() =>
                all.EtcdAsync(() => etcd.CallAsync<RangeRequest, RangeResponse>("KV", "Range", sorted), cancel)
            );
            Assert.Contains("a range that sorts or filters may keep", refusal.Status.Detail, StringComparison.Ordinal);
        });
        await away.KillAsync();
        await cluster.StepAsync("one node is away", cancel => two.LargePutsAsync(64, 384, cancel));
        away.Start();
        await cluster.StepAsync("it catches up", async cancel =>
        {
            await Task.WhenAll(two.LargePutsAsync(16, 128, cancel), two.SmallAsync(2_000, cancel));
            await cluster.WaitLevelAsync();
        });
        if (keptEntries == 0)
            await Wait.UntilAsync("it has counted a snapshot", async () =>
                (await MetricsText.OfAsync(away.Node))["raftkv_snapshots_installed_total"] > 0
            );

        await cluster.StepAsync("everything at once", async cancel =>
        {
            for (int i = 0; i < 96; i++)
                _ = await all.WatchAsync(i, i < 3 ? "large/" : "small/", cancel);
            all.Stall(each: 24);
            await Task.WhenAll(
                all.LargePutsAsync(192, 256, cancel),
                all.EtcdPutsAsync(96, 128, cancel),
                all.LargeGetsAsync(192, 768, cancel),
                all.ListsAsync(48, 96, cancel),
                all.SmallAsync(2_000, cancel)
            );
            await cluster.WaitLevelAsync();
        });
        TestContext.Current.TestOutputHelper!.WriteLine($"repeated: {string.Join(", ", all.Refusals)}");
        Assert.NotEqual(0, (await MetricsText.OfAsync(cluster.Nodes[0]))["raftkv_memory_pool_waits_total{raftkv_use=\"answers\"}"]);
    }

    [Fact, Trait("Stage", "long")]
    public async Task A_node_in_too_small_a_container_says_so_and_creates_nothing()
    {
        await using TestCluster cluster = TestCluster.Make(1);
        await using Container container = Container.Around(cluster.Nodes[0], 200 * Limits.Mebi);
        container.Start();
        Assert.Equal(2, await container.Node.WaitForExitAsync());
        Assert.StartsWith(
            "raftkv-node: this process may use 200 MiB of memory and needs 256 to start",
            container.Node.Output,
            StringComparison.Ordinal
        );
        Assert.False(Directory.Exists(container.Node.Directory));
    }
}
