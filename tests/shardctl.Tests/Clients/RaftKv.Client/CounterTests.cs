using RaftKv.Client;
using RaftKv.Shardctl.Tests.Coordination;

namespace RaftKv.Shardctl.Tests.Clients;

[Collection(nameof(SequencedNode))]
public sealed class CounterTests(SequencedNode node)
{
    private readonly RaftKvClient _kv = node.Kv;

    [Fact]
    public async Task Concurrent_callers_each_get_their_own_number()
    {
        long[] numbers = await Task.WhenAll(Enumerable.Range(0, 200).Select(_ => _kv.IncrementAsync("sequence")));
        Assert.Equal(Enumerable.Range(1, 200).Select(number => (long)number), numbers.Order());
        Assert.Equal(200, await _kv.GetJsonAsync<long>("sequence"));
    }

    [Fact]
    public async Task A_repeated_idempotency_key_returns_the_first_number()
    {
        Assert.Equal(5, await _kv.IncrementAsync("repeated", 5, idempotencyKey: "order-17"));
        Assert.Equal(6, await _kv.IncrementAsync("repeated"));
        Assert.Equal(5, await _kv.IncrementAsync("repeated", 5, idempotencyKey: "order-17"));
    }

    [Fact]
    public async Task Bounds_and_other_values_are_refused_and_only_the_first_call_sets_the_expiry()
    {
        await using Lease lease = await _kv.KeepLeaseAsync(ShardedNode.Long);
        Assert.Equal(long.MinValue, await _kv.IncrementAsync("bounded", long.MinValue, lease: lease.Id));
        await Assert.ThrowsAsync<OutOfBoundsException>(() => _kv.IncrementAsync("bounded", -1));
        Assert.Equal(-1, await _kv.IncrementAsync("bounded", long.MaxValue, min: -1, max: -1, ttl: ShardedNode.Long));
        await Assert.ThrowsAsync<OutOfBoundsException>(() => _kv.IncrementAsync("bounded", max: -1));
        Assert.Equal(lease.Id, (await _kv.GetAsync("bounded")).Lease);

        await _kv.PutStringAsync("word", "tea");
        Assert.Equal("not-a-number", (await Assert.ThrowsAsync<RaftKvException>(() => _kv.IncrementAsync("word"))).Error.Code);
    }

    [Fact]
    public async Task A_refused_add_fails_its_whole_transaction_but_only_itself_in_a_batch()
    {
        Operation[] sale = [Operation.Add("shop/sold", 2), Operation.Add("shop/stock", -2, min: 0)];
        await _kv.IncrementAsync("shop/stock", 3);
        Assert.Equal([2, 1], (await _kv.TxnAsync(new([], [.. sale], []))).Items.Select(item => item.Number));
        await Assert.ThrowsAsync<OutOfBoundsException>(async () => (await _kv.TxnAsync(new([], [.. sale], []))).EnsureSuccess());
        BatchResult batch = await _kv.BatchAsync(sale);
        Assert.Equal([(4, null), (null, "out-of-bounds")], batch.Items.Select(item => (item.Number, item.Error?.Code)));
    }

    [Fact]
    public async Task Shardctl_counts_down_to_its_minimum()
    {
        await _kv.IncrementAsync("tickets", 3);
        string[] line = ["incr", "tickets", "--by", "-2", "--min", "0", "--endpoints", $"{node.Node.Endpoint}"];
        Assert.Equal(new Shardctl.Ended(0, "1\n", ""), await Shardctl.RunAsync(line));
        Shardctl.Complained(await Shardctl.RunAsync(line), ExitCode.Precondition, "out-of-bounds");
    }
}
