using Google.Protobuf;
using RaftKv.Contracts;
using RaftKv.Contracts.Etcd;
using RaftKv.Node.Options;
using RaftKv.Node.Tests.Support;
using static RaftKv.Node.Tests.Direct.DirectNode;
using Exchange = RaftKv.Node.Tests.Support.RawHttp2.Exchange;

namespace RaftKv.Node.Tests.Sockets;

/// <summary>Watchers resume at a revision that has deleted 10 MB, and read nothing. Together they exceed the node's bound.</summary>
[Trait("Stage", "long")]
public sealed class StalledWatcherTests
{
    private const int Keys = 100;
    private const int ValueBytes = 100_000;
    private const int Revision = Keys + 2;
    private const long MemoryBytes = Limits.Gibi;

    [Theory]
    [InlineData("grpc")]
    [InlineData("gateway")]
    [InlineData("events")]
    public async Task Stalled_watchers_stay_within_the_bound_and_a_healthy_one_gets_all_events(string api)
    {
        await using TestCluster cluster = await TestCluster.StartAsync(1, 1, "--memory-bytes", $"{MemoryBytes}");
        NodeUnderTest node = cluster.Nodes[0];
        byte[] value = [.. Enumerable.Repeat((byte)'v', ValueBytes)];
        for (int key = 0; key < Keys; key++) await RawHttp.OnceAsync(node.ClientPort, "PUT", $"/v1/kv/k{key}", value);
        await RawHttp.OnceAsync(node.ClientPort, "POST", "/v3/kv/deleterange", """{"key":"aw==","range_end":"bA=="}"""u8.ToArray());

        long limit = new ResourcePlan(MemoryBytes, 1).Memory.Fit(Limits.Default).MaxUntakenAnswerBytes / 2;
        using RawHttp2 stalled = new(node.ClientPort, streamWindow: 1_000) { Widens = false };
        for (int watcher = 0; watcher < 6; watcher++)
        {
            Exchange watch = Watch(stalled, api);
            stalled.ReadUntil(() => watch.Window == 0);

            // The bound allows one revision more than its limit, and the gateway holds that revision four times.
            long unsent = (long)(await MetricsText.OfAsync(node))["raftkv_watch_unsent_bytes"];
            Assert.InRange(unsent, Keys * ValueBytes, limit + ((api == "gateway" ? 4 : 1) * Keys * (ValueBytes + 1_000)));
        }

        Assert.InRange((await MetricsText.OfAsync(node))["raftkv_server_slow_clients_aborted_total"], 1, 6);
        using ServerEvents healthy = await ServerEvents.OpenAsync(node, $"/v1/watch?prefix=k&revision={Revision}&prev=true");
        await RawHttp.OnceAsync(node.ClientPort, "PUT", "/v1/kv/k0", value);
        Assert.Equal(Keys, (await healthy.NewsAsync()).Json["events"]!.AsArray().Count);
        Assert.Equal("put k0", (await healthy.NewsAsync()).Changes);
        Assert.DoesNotContain("Exception", node.Output, StringComparison.Ordinal);
    }

    private static Exchange Watch(RawHttp2 client, string api)
    {
        (ByteString key, ByteString end) = (ByteString.CopyFromUtf8("k"), ByteString.CopyFromUtf8("l"));
        WatchRequest request = new() { CreateRequest = new() { Key = key, RangeEnd = end, StartRevision = Revision, PrevKv = true } };
        return api switch
        {
            "grpc" => client.Ask("POST /etcdserverpb.Watch/Watch", Framed(request), AsGrpc),
            "gateway" => client.Ask("POST /v3/watch", System.Text.Encoding.ASCII.GetBytes(request.ToString())),
            _ => client.Ask($"GET /v1/watch?prefix=k&revision={Revision}&prev=true"),
        };
    }
}
