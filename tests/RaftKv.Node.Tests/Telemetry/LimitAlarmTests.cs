using RaftKv.Contracts.Etcd;
using RaftKv.Node.Tests.Etcd;

namespace RaftKv.Node.Tests.Telemetry;

public sealed class LimitAlarmTests
{
    [Theory, Trait("Stage", "long")]
    [InlineData(1, "watcher-limit")]
    [InlineData(4_000, "watched-key-limit")]
    public async Task A_refused_watch_shows_in_the_log_the_status_and_the_metrics(int keyBytes, string kind)
    {
        await using TestCluster cluster = await TestCluster.StartAsync(1, 1, "--memory-bytes", "256MiB");
        NodeUnderTest node = cluster.Nodes[0];
        using EtcdClient etcd = new(node.Url);
        using var stream = etcd.Duplex<WatchRequest, WatchResponse>("Watch", "Watch");
        WatchCreateRequest watch = new() { Key = EtcdClient.Bytes(new('a', keyBytes)), RangeEnd = EtcdClient.Bytes(new('b', keyBytes)) };
        do
        {
            await stream.RequestStream.WriteAsync(new WatchRequest { CreateRequest = watch });
            Assert.True(await stream.ResponseStream.MoveNext(CancellationToken.None));
        }
        while (!stream.ResponseStream.Current.Canceled);

        await node.SaysAsync($"Alarm {kind}: clients have reached the limit of ");
        await ShowsAsync("/v1/status", kind);
        await ShowsAsync("/v1/overview", "limit-reached");
        await ShowsAsync("/metrics", $$"""raftkv_security_alarms{raftkv_kind="{{kind}}"} 1""");

        Task ShowsAsync(string path, string text) => Wait.UntilAsync(
            $"{path} shows {text}",
            async () => (await RawHttp.OnceAsync(node.ClientPort, "GET", path)).Text.Contains(text, StringComparison.Ordinal));
    }
}
