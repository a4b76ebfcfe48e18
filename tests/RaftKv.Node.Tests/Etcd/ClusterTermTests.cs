using RaftKv.Contracts.Etcd;
using RaftKv.Node.Tests.Support;

namespace RaftKv.Node.Tests.Etcd;

/// <summary>etcd has one Raft group, so its clients expect one term, one leader and one index, however many shards there are.</summary>
public sealed class ClusterTermTests
{
    private const ulong Term = 1_000_000_000;

    [Fact, Trait("Stage", "long")]
    public async Task The_term_stays_through_the_first_split()
    {
        await using TestCluster cluster = await TestCluster.StartAsync(1);
        NodeUnderTest node = cluster.Nodes[0];
        Assert.Equal(Term, Assert.Single(await TermsAsync(node)));
        await node.SplitAsync(shard: 1, child: 2);
        Assert.Equal(Term, Assert.Single(await TermsAsync(node)));
    }

    [Fact, Trait("Stage", "long")]
    public async Task The_term_stays_and_the_index_grows_through_the_first_split_a_restart_and_a_merge()
    {
        await using TestCluster cluster = await TestCluster.StartAsync(1);
        NodeUnderTest node = cluster.Nodes[0];
        ulong index = 0;
        await CheckAsync();
        await node.SplitAsync(shard: 1, child: 2);
        await CheckAsync();
        await node.KillAsync();
        node.Start();
        await node.WaitReadyAsync();
        await CheckAsync();
        await node.SplitAsync(shard: 1, child: 3);
        await node.OrderAsync("/v1/admin/shards/merge", """{"downTo":2}""");
        await HasShardsAsync(node, 2);
        await CheckAsync();

        async Task CheckAsync()
        {
            Assert.Equal(Term, Assert.Single(await TermsAsync(node)));
            using EtcdClient client = new(node.Url);
            for (int i = 0; i < 10; i++)
            {
                await client.PutAsync($"key{i}");
                StatusResponse status = await StatusAsync(node);
                Assert.InRange(status.RaftIndex, Math.Max(index + 1, status.RaftAppliedIndex), ulong.MaxValue);
                index = status.RaftIndex;
            }
        }
    }

    [Fact, Trait("Stage", "long")]
    public async Task No_node_reports_a_term_while_one_of_them_holds_the_upgrade()
    {
        await using TestCluster cluster = TestCluster.Make(2);
        NodeUnderTest holder = cluster.Nodes[0];
        holder.Start(arguments: [.. holder.Arguments, "--hold-upgrade", "true"]);
        cluster.Nodes[1].Start();
        await cluster.WaitReadyAsync();
        foreach (NodeUnderTest node in cluster.Nodes)
        {
            Assert.Equal(0UL, Assert.Single(await TermsAsync(node)));

            // Patroni ignores a missing term, but would take the text "0" for a stale one.
            RawResponse range = await node.PostAsync("/v3/kv/range", """{"key":"aw=="}""");
            Assert.False(range.Json.GetProperty("header").TryGetProperty("raft_term", out _), range.Text);
        }

        await holder.OrderAsync("/v1/admin/upgrade/finalize");
        foreach (NodeUnderTest node in cluster.Nodes)
            await Wait.UntilAsync($"{node.Name} reports the term", async () => await TermsAsync(node) is [Term]);
    }

    [Fact, Trait("Stage", "long")]
    public async Task Nodes_that_share_no_shard_report_the_same_term_and_leader()
    {
        await using TestCluster cluster = await TestCluster.StartAsync(3, 2, "--replicas", "1");
        await Wait.UntilAsync("all nodes name one leader", async () =>
            (await Task.WhenAll(cluster.Nodes.Select(StatusAsync))).Select(status => status.Leader).Distinct().ToArray() is [not 0]
        );
        foreach (NodeUnderTest node in cluster.Nodes)
            Assert.Equal(Term, Assert.Single(await TermsAsync(node)));
    }

    private static Task HasShardsAsync(NodeUnderTest node, int count) =>
        Wait.UntilAsync($"there are {count} shards", async () =>
            await node.AskAsync("GET /v1/admin/shards") is { Status: 200 } listed
            && listed.Json.GetProperty("shards").GetArrayLength() == count + 1
        ); // The controller is listed too.

    private static async Task<StatusResponse> StatusAsync(NodeUnderTest node)
    {
        using EtcdClient client = new(node.Url);
        return await client.CallAsync<StatusRequest, StatusResponse>("Maintenance", "Status", new());
    }

    /// <summary>Returns the distinct terms in the responses to each kind of call.</summary>
    private static async Task<ulong[]> TermsAsync(NodeUnderTest node)
    {
        using EtcdClient client = new(node.Url);
        using EtcdWatch watch = client.Watch();
        WatchCreateRequest folder = EtcdWatch.Below("a");
        RangeRequest range = new() { Key = folder.Key, RangeEnd = folder.RangeEnd };
        StatusResponse status = await StatusAsync(node);
        ResponseHeader[] headers =
        [
            status.Header,
            (await watch.CreateAsync(folder)).Header,
            (await client.CallAsync<PutRequest, PutResponse>("KV", "Put", new() { Key = folder.Key })).Header,
            (await watch.NextAsync()).Header,
            (await client.CallAsync<RangeRequest, RangeResponse>("KV", "Range", range)).Header,
            (await client.CallAsync<TxnRequest, TxnResponse>("KV", "Txn", new())).Header,
            (await client.CallAsync<LeaseGrantRequest, LeaseGrantResponse>("Lease", "LeaseGrant", new() { TTL = 600 })).Header,
            (await client.CallAsync<MemberListRequest, MemberListResponse>("Cluster", "MemberList", new())).Header,
        ];
        return [.. headers.Select(header => header.RaftTerm).Append(status.RaftTerm).Distinct()];
    }
}
