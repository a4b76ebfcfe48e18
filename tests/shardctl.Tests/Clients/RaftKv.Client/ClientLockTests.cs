using RaftKv.Client;
using RaftKv.Shardctl.Tests.Coordination;

namespace RaftKv.Shardctl.Tests.Clients;

[Collection(nameof(ShardedNode))]
public sealed class ClientLockTests(ShardedNode node)
{
    private readonly RaftKvClient _client = node.Client;

    [Fact]
    public async Task Keys_go_with_their_lease()
    {
        Lease lease = await _client.KeepLeaseAsync((await _client.GrantLeaseAsync(ShardedNode.Long, "web")).Id);
        await _client.PutAsync("{web}/a", "1", lease.Id);
        await _client.BatchAsync([Operation.Put("{web}/b"u8.ToArray(), default) with { Lease = lease.Id }]);
        Assert.Equal(lease.Id, (await _client.GetAsync("{web}/a")).Lease);
        Assert.Equal(2, (await _client.GetLeaseAsync(lease.Id, withKeys: true))!.Keys.Length);
        Assert.False(lease.Lost.IsCancellationRequested);
        await lease.DisposeAsync();
        Assert.True(lease.Lost.IsCancellationRequested);
        Assert.Empty(await _client.ListAsync(new ListQuery("{web}"u8.ToArray())).ToListAsync());
    }

    [Fact]
    public async Task Every_write_of_an_earlier_holder_is_fenced()
    {
        const string Name = "{pay} ü/../?%";
        byte[] key = "{pay}/sum"u8.ToArray();
        HeldLock first = await _client.AcquireLockAsync(Name, ShardedNode.Long);
        Task<HeldLock> waiting = _client.AcquireLockAsync(Name, ShardedNode.Long);
        await node.OneWaitsAsync(Name);
        Assert.False(waiting.IsCompleted);
        await first.DisposeAsync();
        await using HeldLock second = await waiting.WaitAsync(Wait.Limit);
        Assert.True(second.Token > first.Token);

        RaftKvClient late = _client.WithFence(first.Fence);
        Assert.Equal("fenced", (await late.PutAsync(key, key)).Error?.Code);
        Assert.Equal("fenced", (await late.DeleteAsync(key)).Error?.Code);
        Assert.Equal("fenced", (await late.TxnAsync(new Txn([], [Operation.Put(key, key)], []))).Error?.Code);
        Assert.Equal("fenced", (await late.BatchAsync([Operation.Put(key, key)])).Items[0].Error?.Code);
        late.Dispose();
        Assert.Null((await _client.WithFence(second.Fence).PutAsync(key, key, WriteCondition.IfAbsent)).Error);
    }

    [Fact]
    public async Task A_contender_that_gives_up_leaves_neither_a_place_nor_a_lease()
    {
        await using HeldLock held = await _client.AcquireLockAsync("{busy}", ShardedNode.Long);
        LeaseId[] before = [.. (await _client.ListLeasesAsync()).Select(lease => lease.Id)];
        Assert.Null(await _client.TryAcquireLockAsync("{busy}", TimeSpan.FromMilliseconds(20), ShardedNode.Long));
        using CancellationTokenSource stop = new();
        Task waiting = _client.AcquireLockAsync("{busy}", ShardedNode.Long, stop.Token);
        await node.OneWaitsAsync("{busy}");
        await stop.CancelAsync();
        await Assert.ThrowsAnyAsync<OperationCanceledException>(() => waiting);
        Assert.Equal("spans-shards", (await Assert.ThrowsAsync<RaftKvException>(() => _client.AcquireLockAsync("untagged"))).Error.Code);
        Assert.Equal(0, (await _client.GetHolderAsync("{busy}"))!.Waiting);
        Assert.Empty((await _client.ListLeasesAsync()).Select(lease => lease.Id).Except(before));
    }

    [Fact]
    public async Task A_contender_queues_again_when_its_key_or_its_lease_is_taken_away()
    {
        await using HeldLock held = await _client.AcquireLockAsync("{again}", ShardedNode.Long);
        Task<HeldLock> waiting = _client.AcquireLockAsync("{again}", ShardedNode.Long);
        await node.OneWaitsAsync("{again}");
        ListItem place = await _client.ListAsync(new ListQuery("{again}"u8.ToArray())).SingleAsync(key => key.Created != held.Token);
        await _client.DeleteAsync(place.Key);
        await node.OneWaitsAsync("{again}");
        Assert.True(await _client.RevokeLeaseAsync((await _client.GetAsync(place.Key)).Lease!.Value));
        await node.OneWaitsAsync("{again}");

        await _client.DeleteAsync($"{{again}}/{held.LeaseId.Value:x}");
        await ShardedNode.FiresAsync(held.Lost);
        await using HeldLock next = await waiting.WaitAsync(Wait.Limit);
        Assert.Equal(next.Fence, (await _client.GetHolderAsync("{again}"))!.Fence);
    }

    [Fact]
    public async Task An_observer_sees_leaders_and_their_values()
    {
        await using var leaders = _client.ObserveAsync("{vote}").GetAsyncEnumerator();
        Assert.Null(await ShardedNode.NextAsync(leaders));
        HeldLock first = await _client.CampaignAsync("{vote}", "a", ShardedNode.Long);
        Assert.Equal("a", (await ShardedNode.NextAsync(leaders))!.Text());
        Task<HeldLock> second = _client.CampaignAsync("{vote}", "b", ShardedNode.Long);
        await node.OneWaitsAsync("{vote}");
        await first.ProclaimAsync("a, ready");
        Assert.Equal("a, ready", (await ShardedNode.NextAsync(leaders))!.Text());
        await first.DisposeAsync();
        Assert.Equal("b", (await ShardedNode.NextAsync(leaders))!.Text());
        Assert.Equal("fenced", (await Assert.ThrowsAsync<RaftKvException>(() => first.ProclaimAsync("late"))).Error.Code);
        await (await second).DisposeAsync();
        Assert.Null(await ShardedNode.NextAsync(leaders));
    }
}
