using System.Buffers.Binary;
using System.Net;
using System.Net.Http.Headers;
using System.Security.Cryptography;
using System.Text;
using Google.Protobuf;
using Grpc.Core;
using Grpc.Health.V1;
using Grpc.Net.Client;
using RaftKv.Contracts.Etcd;

namespace RaftKv.Node.Tests.Etcd;

/// <summary>
/// What etcd's API does here beyond the calls that are compared with a real etcd: other services, several shards, and bad input.
/// </summary>
public sealed class EtcdApiTests
{
    private static readonly ByteString s_all = ByteString.CopyFrom(0);

    [Fact]
    public async Task Both_apis_see_the_same_keys_and_revisions()
    {
        await using TestCluster cluster = await TestCluster.StartAsync(3);
        using EtcdClient client = new(cluster.Nodes[0].Url);
        PutResponse put = await client.CallAsync<PutRequest, PutResponse>(
            "KV",
            "Put",
            new PutRequest { Key = Key("greeting"), Value = Key("hello") }
        );
        Assert.Equal(2, put.Header.Revision);
        using HttpClient http = new() { BaseAddress = cluster.Nodes[1].Url };
        using HttpResponseMessage read = await http.GetAsync("/v1/kv/greeting");
        Assert.Equal(("hello", "\"2\""), (await read.Content.ReadAsStringAsync(), read.Headers.ETag!.Tag));
        using HttpResponseMessage written = await http.PutAsync("/v1/kv/greeting", new StringContent("again"));
        RangeResponse range = await client.CallAsync<RangeRequest, RangeResponse>(
            "KV",
            "Range",
            new RangeRequest { Key = Key("greeting") }
        );
        Assert.Equal(
            ("again", 2L, 3L, 2L),
            (range.Kvs[0].Value.ToStringUtf8(), range.Kvs[0].CreateRevision, range.Kvs[0].ModRevision, range.Kvs[0].Version)
        );
    }

    [Fact]
    [Trait("Stage", "long")]
    public async Task The_members_the_status_and_the_hash_of_all_replicas_are_told()
    {
        await using TestCluster cluster = await TestCluster.StartAsync(3);
        using EtcdClient first = new(cluster.Nodes[0].Url);
        await first.CallAsync(new PutRequest { Key = Key("a"), Value = Key("1") });
        await cluster.WaitLevelAsync();
        MemberListResponse members = await first.CallAsync<MemberListRequest, MemberListResponse>(
            "Cluster",
            "MemberList",
            new MemberListRequest()
        );
        Assert.Equal(["n1", "n2", "n3"], members.Members.Select(member => member.Name).Order());

        HashSet<uint> hashes = [];
        foreach (NodeUnderTest node in cluster.Nodes)
        {
            using EtcdClient client = new(node.Url);
            StatusResponse status = await client.CallAsync<StatusRequest, StatusResponse>("Maintenance", "Status", new StatusRequest());
            Assert.Contains(members.Members, member => member.ID == status.Leader);
            Assert.Equal(members.Members.Single(member => member.Name == node.Name).ID, status.Header.MemberId);
            Assert.Equal(2, status.Header.Revision);
            hashes.Add(
                (await client.CallAsync<HashKVRequest, HashKVResponse>("Maintenance", "HashKV", new HashKVRequest { Revision = 2 })).Hash
            );
        }

        Assert.Single(hashes);
        await first.CallAsync(new PutRequest { Key = Key("a"), Value = Key("2") });
        await cluster.WaitLevelAsync();
        Assert.DoesNotContain((await first.CallAsync<HashRequest, HashResponse>("Maintenance", "Hash", new HashRequest())).Hash, hashes);
        ulong target = members.Members.First(member => member.Name != "n1").ID;
        await first.CallAsync<MoveLeaderRequest, MoveLeaderResponse>(
            "Maintenance",
            "MoveLeader",
            new MoveLeaderRequest { TargetID = target }
        );
        await Wait.UntilAsync("the target leads", async () =>
            (await first.CallAsync<StatusRequest, StatusResponse>("Maintenance", "Status", new StatusRequest())).Leader == target
        );
    }

    [Fact]
    [Trait("Stage", "long")]
    public async Task Over_shards_that_count_by_themselves_only_calls_within_one_are_answered()
    {
        await using TestCluster cluster = await TestCluster.StartAsync(1, shards: 8, TestCluster.OwnRevisions);
        using EtcdClient client = new(cluster.Nodes[0].Url);
        for (int i = 0; i < 8; i++)
            await client.CallAsync<PutRequest, PutResponse>("KV", "Put", new PutRequest { Key = Key($"{{tag}}/{i}"), Value = Key("v") });
        RangeResponse tagged = await client.CallAsync<RangeRequest, RangeResponse>(
            "KV",
            "Range",
            new RangeRequest { Key = Key("{tag}/"), RangeEnd = Key("{tag}0") }
        );
        Assert.Equal((8L, 8), (tagged.Count, tagged.Kvs.Count));
        string txn = await client.CallAsync(new TxnRequest { Success = { Delete("{tag}/1"), Delete("{tag}/2") } });
        Assert.StartsWith("{", txn, StringComparison.Ordinal);

        string wide = await client.CallAsync(new RangeRequest { Key = s_all, RangeEnd = s_all });
        Assert.StartsWith("FailedPrecondition: spans-shards: all keys from ", wide, StringComparison.Ordinal);
        string crossShard = await client.CallAsync(new TxnRequest { Success = { Delete("a"), Delete("b"), Delete("c"), Delete("d") } });
        Assert.Contains("'a' in shard ", crossShard, StringComparison.Ordinal);
        Assert.StartsWith("FailedPrecondition: ", await client.CallAsync(new CompactionRequest { Revision = 2 }), StringComparison.Ordinal);
    }

    /// <summary>More than fits into one chunk of a shard, and with values that come alone.</summary>
    [Fact]
    [Trait("Stage", "long")]
    public async Task Large_ranges_come_whole_in_one_answer_or_in_pieces()
    {
        await using TestCluster cluster = await TestCluster.StartAsync(1);
        using EtcdClient client = new(cluster.Nodes[0].Url);
        for (int i = 0; i < 50; i++)
        {
            TxnRequest txn = new();
            for (int j = 0; j < 100; j++)
                txn.Success.Add(
                    new RequestOp
                    {
                        RequestPut = new PutRequest { Key = Key($"{i:00}/{j:00}"), Value = ByteString.CopyFrom(new byte[100]) },
                    }
                );
            await client.CallAsync<TxnRequest, TxnResponse>("KV", "Txn", txn);
        }

        await client.CallAsync<PutRequest, PutResponse>(
            "KV",
            "Put",
            new PutRequest { Key = Key("25/large"), Value = ByteString.CopyFrom(new byte[1_400_000]) }
        );
        RangeRequest all = new() { Key = s_all, RangeEnd = s_all };
        RangeResponse whole = await client.CallAsync<RangeRequest, RangeResponse>("KV", "Range", all);
        Assert.Equal((5_001L, 5_001, false, 52L), (whole.Count, whole.Kvs.Count, whole.More, whole.Header.Revision));
        Assert.Equal(
            whole.Kvs.Select(row => row.Key.ToStringUtf8()).Order(StringComparer.Ordinal),
            whole.Kvs.Select(row => row.Key.ToStringUtf8())
        );

        List<RangeStreamResponse> pieces = await client.StreamAsync<RangeRequest, RangeStreamResponse>("KV", "RangeStream", all);
        Assert.True(pieces.Count > 3);
        Assert.Equal(10, pieces[0].RangeResponse.Kvs.Count);
        Assert.Equal(whole.Kvs, pieces.SelectMany(piece => piece.RangeResponse.Kvs));
        Assert.Equal((5_001L, 52L), (pieces[^1].RangeResponse.Count, pieces[^1].RangeResponse.Header.Revision));
        RangeResponse limited = await client.CallAsync<RangeRequest, RangeResponse>(
            "KV",
            "Range",
            new RangeRequest(all) { Limit = 3_000, KeysOnly = true }
        );
        Assert.Equal((5_001L, 3_000, true), (limited.Count, limited.Kvs.Count, limited.More));
        RangeResponse unlimited = await client.CallAsync<RangeRequest, RangeResponse>(
            "KV",
            "Range",
            new RangeRequest(all) { Limit = long.MaxValue, KeysOnly = true }
        );
        Assert.Equal((5_001L, 5_001, false), (unlimited.Count, unlimited.Kvs.Count, unlimited.More));

        // A compaction overtakes some of these between their pieces. They have named no revision, so none may be refused for it.
        Task ranges = Task.WhenAll(Enumerable.Range(0, 8).Select(_ => client.CallAsync<RangeRequest, RangeResponse>("KV", "Range", all)));
        for (int i = 1; i <= 3; i++)
        {
            await client.CallAsync<PutRequest, PutResponse>("KV", "Put", new PutRequest { Key = Key("a") });
            await client.CallAsync<CompactionRequest, CompactionResponse>("KV", "Compact", new CompactionRequest { Revision = 52 + i });
        }

        await ranges;
    }

    [Fact]
    [Trait("Stage", "long")]
    public async Task A_physical_compaction_is_answered_when_the_old_versions_are_swept_and_a_defragmentation_when_their_disk_is_back()
    {
        await using TestCluster cluster = await TestCluster.StartAsync(1);
        using EtcdClient client = new(cluster.Nodes[0].Url);
        TxnRequest puts = new()
        {
            Success = { Enumerable.Range(0, 100).Select(i => new RequestOp { RequestPut = new PutRequest { Key = Key($"{i}") } }) },
        };
        await Task.WhenAll(Enumerable.Range(0, 200).Select(_ => client.CallAsync<TxnRequest, TxnResponse>("KV", "Txn", puts)));
        ulong before = await CommitIndexAsync();
        await client.CallAsync<CompactionRequest, CompactionResponse>(
            "KV",
            "Compact",
            new CompactionRequest { Revision = 201, Physical = true }
        );

        Assert.InRange(await CommitIndexAsync() - before, 3ul, ulong.MaxValue); // The compaction, and two or more steps of the sweep.
        Assert.Equal(
            201,
            (await client.CallAsync<HashKVRequest, HashKVResponse>("Maintenance", "HashKV", new HashKVRequest())).CompactRevision
        );

        // Too little for the store to rewrite itself.
        PutRequest large = new() { Key = Key("large"), Value = ByteString.CopyFrom(RandomNumberGenerator.GetBytes(500_000)) };
        await client.CallAsync<PutRequest, PutResponse>("KV", "Put", large);
        Assert.InRange(await DefragmentAsync(), 500_000, 600_000);
        long emptied = (await client.CallAsync<PutRequest, PutResponse>("KV", "Put", new PutRequest { Key = large.Key })).Header.Revision;
        await client.CallAsync<CompactionRequest, CompactionResponse>("KV", "Compact", new CompactionRequest { Revision = emptied });
        Assert.InRange(await DefragmentAsync(), 1, 100_000);

        async Task<long> DefragmentAsync()
        {
            await client.CallAsync<DefragmentRequest, DefragmentResponse>("Maintenance", "Defragment", new DefragmentRequest());
            return (await client.CallAsync<StatusRequest, StatusResponse>("Maintenance", "Status", new StatusRequest())).DbSize;
        }

        async Task<ulong> CommitIndexAsync() =>
            (await client.CallAsync<StatusRequest, StatusResponse>("Maintenance", "Status", new StatusRequest())).RaftIndex;
    }

    [Fact]
    [Trait("Stage", "long")]
    public async Task A_full_disk_raises_the_alarm_and_its_refusals_count_as_errors()
    {
        await using TestCluster cluster = await TestCluster.StartAsync(1, 1, "--min-free-disk-bytes", "1000000000000000");
        using EtcdClient client = new(cluster.Nodes[0].Url);
        Assert.Equal(
            "ResourceExhausted: etcdserver: mvcc: database space exceeded",
            await client.CallAsync(new PutRequest { Key = Key("a") })
        );
        AlarmResponse alarms = await client.CallAsync<AlarmRequest, AlarmResponse>("Maintenance", "Alarm", new AlarmRequest());
        Assert.Equal(AlarmType.Nospace, Assert.Single(alarms.Alarms).Alarm);
        await Wait.UntilAsync("the refusal is counted", async () => await CountOfCallsAsync(cluster.Nodes[0], 429) == 1);
    }

    [Fact]
    public async Task Bad_input_gets_a_clear_status_and_disturbs_nobody()
    {
        await using TestCluster cluster = await TestCluster.StartAsync(1);
        using HttpClient http = new()
        {
            BaseAddress = cluster.Nodes[0].Url,
            DefaultRequestVersion = HttpVersion.Version20,
            DefaultVersionPolicy = HttpVersionPolicy.RequestVersionExact,
        };
        Assert.Equal((3, true), await SendAsync(http, "/etcdserverpb.KV/Put", [0xFF, 0xFF, 0xFF]));
        Assert.Equal((12, true), await SendAsync(http, "/etcdserverpb.KV/Fly", []));
        Assert.Equal((12, true), await SendAsync(http, "/other.Service/Call", []));
        Assert.Equal((8, true), await SendAsync(http, "/etcdserverpb.KV/Put", new byte[3_000_000]));
        Assert.Equal(
            (3, true),
            await SendAsync(
                http,
                "/etcdserverpb.KV/Range",
                new RangeRequest { Key = Key("a"), SortOrder = (RangeRequest.Types.SortOrder)7 }.ToByteArray()
            )
        );

        using HttpResponseMessage text = await http.PostAsync("/etcdserverpb.KV/Put", new StringContent("hello"));
        Assert.Equal(HttpStatusCode.UnsupportedMediaType, text.StatusCode);
        using HttpClient old = new() { BaseAddress = cluster.Nodes[0].Url };
        using HttpResponseMessage upgrade = await old.PostAsync("/etcdserverpb.KV/Put", Message([]));
        Assert.Equal(HttpStatusCode.UpgradeRequired, upgrade.StatusCode);
        using HttpResponseMessage unknown = await old.PostAsync("/v3/kv/fly", new StringContent("{}"));
        Assert.Equal(HttpStatusCode.NotFound, unknown.StatusCode);
        using HttpResponseMessage malformed = await old.PostAsync("/v3/kv/put", new StringContent("{\"key\": 7}"));
        Assert.Equal(HttpStatusCode.BadRequest, malformed.StatusCode);

        // A deadline that cannot be read counts as none. One that has passed races with the answer.
        foreach (string timeout in (string[])["99999999H", "99999999999999999999H", "-1S", "soon", "0n", "1n"])
        {
            using ByteArrayContent get = Message(new RangeRequest { Key = Key("a") }.ToByteArray());
            get.Headers.Add("grpc-timeout", timeout);
            int[] allowed = timeout is "0n" or "1n" ? [0, 4, 14] : [0];
            Assert.Contains((await SendAsync(http, "/etcdserverpb.KV/Range", get)).Status, allowed);
        }

        using EtcdClient client = new(cluster.Nodes[0].Url);
        TxnRequest deep = new() { Success = { Delete("a") } };
        for (int depth = 1; depth < Kv.EtcdTxn.MaxDepth; depth++)
            deep = new TxnRequest { Success = { new RequestOp { RequestTxn = deep } } };
        await client.CallAsync<TxnRequest, TxnResponse>("KV", "Txn", deep);
        Assert.StartsWith(
            "InvalidArgument: ",
            await client.CallAsync(new TxnRequest { Success = { new RequestOp { RequestTxn = deep } } }),
            StringComparison.Ordinal
        );
        Assert.StartsWith("{", await client.CallAsync(new PutRequest { Key = Key("a") }), StringComparison.Ordinal);
    }

    [Fact, Trait("Stage", "long")]
    public async Task A_node_says_by_the_standard_service_whether_it_serves()
    {
        await using TestCluster cluster = await TestCluster.StartAsync(1);
        using GrpcChannel channel = GrpcChannel.ForAddress(cluster.Nodes[0].Url);
        Health.HealthClient health = new(channel);
        Assert.Equal(HealthCheckResponse.Types.ServingStatus.Serving, (await health.CheckAsync(new HealthCheckRequest())).Status);

        // A stream that stays open must not hold up the stop.
        using AsyncServerStreamingCall<HealthCheckResponse> watch = health.Watch(new HealthCheckRequest());
        Assert.True(await watch.ResponseStream.MoveNext(CancellationToken.None));
        cluster.Nodes[0].Signal(Posix.Terminate);
        RpcException end = await Assert.ThrowsAsync<RpcException>(async () =>
        {
            while (await watch.ResponseStream.MoveNext(CancellationToken.None)) { }
        });
        Assert.Equal(StatusCode.Unavailable, end.StatusCode);
    }

    /// <summary>How many calls of the KV service the node has counted with this status of HTTP.</summary>
    internal static async Task<double> CountOfCallsAsync(NodeUnderTest node, int status)
    {
        MetricsText metrics = await MetricsText.OfAsync(node);
        string[] parts = ["raftkv_server_request_duration_seconds_count", "\"etcd-kv\"", $"\"{status}\""];
        return metrics.Series.Where(series => parts.All(series.Contains)).Sum(series => metrics[series]);
    }

    private static Task<(int Status, bool HasText)> SendAsync(HttpClient http, string path, byte[] message) =>
        SendAsync(http, path, Message(message));

    private static async Task<(int Status, bool HasText)> SendAsync(HttpClient http, string path, HttpContent message)
    {
        using HttpResponseMessage response = await http.PostAsync(path, message);
        await response.Content.ReadAsByteArrayAsync();
        HttpResponseHeaders trailers = response.TrailingHeaders.Contains("grpc-status") ? response.TrailingHeaders : response.Headers;
        return (
            int.Parse(trailers.GetValues("grpc-status").Single(), System.Globalization.CultureInfo.InvariantCulture),
            trailers.Contains("grpc-message")
        );
    }

    private static ByteArrayContent Message(byte[] message)
    {
        byte[] framed = new byte[5 + message.Length];
        BinaryPrimitives.WriteInt32BigEndian(framed.AsSpan(1), message.Length);
        message.CopyTo(framed, 5);
        return new ByteArrayContent(framed) { Headers = { ContentType = new MediaTypeHeaderValue("application/grpc") } };
    }

    private static ByteString Key(string text) => ByteString.CopyFrom(text, Encoding.UTF8);

    private static RequestOp Delete(string key) => new() { RequestDeleteRange = new DeleteRangeRequest { Key = Key(key) } };
}
