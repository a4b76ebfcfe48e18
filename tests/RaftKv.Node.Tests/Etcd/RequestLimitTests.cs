using Google.Protobuf;
using RaftKv.Contracts;
using RaftKv.Contracts.Etcd;
using static RaftKv.Node.Tests.Etcd.EtcdClient;

namespace RaftKv.Node.Tests.Etcd;

public sealed class RequestLimitTests
{
    private const int Largest = (10 * Limits.Mebi) - 100;
    private const string TooLarge = "InvalidArgument: etcdserver: request is too large";

    [Theory, Trait("Stage", "long")]
    [InlineData(1)]
    [InlineData(8)]
    public async Task The_largest_request_passes_every_layer_and_only_the_limit_of_the_asked_node_counts(int shards)
    {
        await using TestCluster cluster = TestCluster.Make(2, shards);
        foreach (var (node, limit) in cluster.Nodes.Zip(["10MiB", "1KiB"]))
            node.Start(arguments: [.. node.Arguments, "--max-request-bytes", limit]);
        await cluster.WaitReadyAsync();
        using EtcdClient large = new(cluster.Nodes[0].Url),
            small = new(cluster.Nodes[1].Url);
        Assert.Equal(TooLarge, await large.CallAsync(Put("big/a", Largest + 100)));
        Assert.Equal(TooLarge, await small.CallAsync(Put("big/a", Limits.Kibi)));

        long first = await large.PutAsync("big/a", Largest);
        RequestOp[] puts =
        [
            new() { RequestPut = Put("big/b", Largest) },
            new() { RequestPut = Put("x", 0) },
            new() { RequestPut = Put("y", 0) },
        ];
        await large.CallAsync<TxnRequest, TxnResponse>("KV", "Txn", new() { Success = { puts } });
        using HttpClient http = new() { BaseAddress = cluster.Nodes[0].Url };
        using HttpResponseMessage overJson = await http.PostAsync("/v3/kv/put", new StringContent(Show(Put("big/c", Largest))));
        Assert.True(overJson.IsSuccessStatusCode, await overJson.Content.ReadAsStringAsync());

        await ExpectReadableAsync(small);

        // A node with little memory sizes its budgets by the option.
        await cluster.Nodes[1].KillAsync();
        cluster.Nodes[1].Start(arguments: [.. cluster.Nodes[1].Arguments, "--max-request-bytes", "10MiB", "--memory-bytes", "512MiB"]);
        await cluster.WaitReadyAsync();
        using EtcdClient scarce = new(cluster.Nodes[1].Url);
        await ExpectReadableAsync(scarce);

        async Task ExpectReadableAsync(EtcdClient etcd)
        {
            RangeRequest all = new() { Key = Bytes("big/"), RangeEnd = Bytes("big0") };
            ExpectAll((await etcd.CallAsync<RangeRequest, RangeResponse>("KV", "Range", all)).Kvs);
            ExpectAll(
                (await etcd.StreamAsync<RangeRequest, RangeStreamResponse>("KV", "RangeStream", all)).SelectMany(one =>
                    one.RangeResponse.Kvs
                )
            );
            using EtcdWatch watch = etcd.Watch();
            await watch.CreateAsync(new(EtcdWatch.Below("big")) { StartRevision = first });
            await watch.UntilAsync(_ => watch.Events.Count() == 3);
            ExpectAll(watch.Events.Select(change => change.Kv));
        }

        static void ExpectAll(IEnumerable<KeyValue> rows) =>
            Assert.Equal([Largest, Largest, Largest], rows.Select(row => row.Value.Length));
    }

    [Theory, Trait("Stage", "long")]
    [InlineData(1)]
    [InlineData(8)]
    public async Task The_longest_transaction_passes_every_layer_and_only_the_limit_of_the_asked_node_counts(int shards)
    {
        const string TooMany = "InvalidArgument: etcdserver: too many operations in txn request";
        await using TestCluster cluster = TestCluster.Make(2, shards);
        foreach (var (node, limit) in cluster.Nodes.Zip(["4096", "128"]))
            node.Start(arguments: [.. node.Arguments, "--max-txn-ops", limit]);
        await cluster.WaitReadyAsync();
        using EtcdClient large = new(cluster.Nodes[0].Url),
            small = new(cluster.Nodes[1].Url);
        Assert.Equal((TooMany, TooMany), (await large.CallAsync(CreateOrGet(4_097)), await small.CallAsync(CreateOrGet(129))));
        Assert.True((await large.CallAsync<TxnRequest, TxnResponse>("KV", "Txn", CreateOrGet(4_096))).Succeeded);
        TxnResponse again = await large.CallAsync<TxnRequest, TxnResponse>("KV", "Txn", CreateOrGet(4_096));
        Assert.Equal(4_096, again.Responses.Sum(one => one.ResponseRange.Kvs.Count));
    }

    [Fact, Trait("Stage", "long")]
    public async Task A_held_upgrade_takes_no_transaction_that_release_1_3_would_refuse()
    {
        await using TestCluster cluster = TestCluster.Make(1, 1);
        cluster.Nodes[0].Start(arguments: [.. cluster.Nodes[0].Arguments, "--max-txn-ops", "4096", "--hold-upgrade=true"]);
        await cluster.WaitReadyAsync();
        using EtcdClient etcd = new(cluster.Nodes[0].Url);
        Assert.Contains(
            "a --max-txn-ops above 128 cannot be used until the cluster's upgrade is final",
            await etcd.CallAsync(CreateOrGet(129)),
            StringComparison.Ordinal
        );
        Assert.True((await etcd.CallAsync<TxnRequest, TxnResponse>("KV", "Txn", CreateOrGet(128))).Succeeded);
    }

    private static TxnRequest CreateOrGet(int keys) =>
        new()
        {
            Compare = { Enumerable.Range(0, keys).Select(i => new Compare { Key = Bytes($"k{i}") }) },
            Success = { Enumerable.Range(0, keys).Select(i => new RequestOp { RequestPut = Put($"k{i}", 10) }) },
            Failure = { Enumerable.Range(0, keys).Select(i => new RequestOp { RequestRange = new() { Key = Bytes($"k{i}") } }) },
        };

    private static PutRequest Put(string key, int bytes) => new() { Key = Bytes(key), Value = ByteString.CopyFrom(new byte[bytes]) };
}
