using RaftKv.Client;
using RaftKv.Shardctl.Tests.Coordination;

namespace RaftKv.Shardctl.Tests.Clients;

public sealed class ClientWatchTests
{
    [Fact]
    [Trait("Stage", "long")]
    public async Task A_watch_outlives_a_restart_and_names_the_revision_when_a_compaction_or_a_split_ends_it()
    {
        await using TestCluster cluster = await TestCluster.StartAsync(1, shards: 1, TestCluster.OwnRevisions);
        NodeUnderTest node = cluster.Nodes[0];
        using RaftKvClient client = ShardedNode.ClientOf(node);
        List<WatchState> states = [];
        ulong first = (await client.PutAsync("app/a", "one")).Revision;
        WatchQuery query = WatchQuery.OfPrefix("app/") with { StartRevision = first, WithPrevious = true };
        await using var watch = client.WatchAsync(query with { OnStatus = status => states.Add(status.State) }).GetAsyncEnumerator();
        Assert.Equal("one", Assert.Single((await ShardedNode.NextAsync(watch)).Events).Current!.Text());

        await node.KillAsync();
        node.Start();
        await node.WaitReadyAsync();
        await client.PutAsync("other", "x");
        byte[] binary = [.. "app/"u8, 0xff];
        byte[] large = [.. Enumerable.Repeat((byte)0xfe, 300_000)];
        TxnResult both = await client.TxnAsync(new Txn([], [Operation.Delete("app/a"u8.ToArray()), Operation.Put(binary, large)], []));
        WatchChange missed = await ShardedNode.NextAsync(watch);
        Assert.Equal((both.Revision, 2), (missed.Revision, missed.Events.Length));
        Assert.Equal(("app/a", true, "one"), (missed.Events[0].KeyText(), missed.Events[0].IsDelete, missed.Events[0].Previous!.Text()));
        Assert.Equal(binary, missed.Events[1].Key);
        Assert.Equal(large, missed.Events[1].Current!.Value);
        Assert.Equal([WatchState.Live, WatchState.Reconnecting, WatchState.Live], states);

        await node.OrderAsync("/v3/kv/compaction", $$"""{"revision":{{both.Revision}}}""");
        var compacted = await Assert.ThrowsAsync<WatchCompactedException>(async () => await client.WatchAsync(query).FirstAsync());
        Assert.Equal((first, both.Revision), (compacted.NextRevision, compacted.OldestRevision));

        await node.SplitAsync(1, child: 2);
        WatchEndedException parted = await Assert.ThrowsAsync<WatchEndedException>(() => ShardedNode.NextAsync(watch));
        Assert.Equal(("spans-shards", both.Revision + 1), (parted.Error.Code, parted.NextRevision));
    }
}
