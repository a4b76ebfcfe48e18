using System.Text;
using RaftKv.Client;

namespace RaftKv.Shardctl.Tests.Cluster;

/// <summary>Four real nodes with four shards. n4 has no replica of the controller, nor of shard 1.</summary>
public sealed class FourNodes : IAsyncLifetime
{
    private TestCluster? _cluster;

    internal NodeUnderTest N1 => _cluster!.Nodes[0];

    internal NodeUnderTest N4 => _cluster!.Nodes[3];

    internal RaftKvClient Client { get; private set; } = null!;

    public async ValueTask InitializeAsync()
    {
        _cluster = await TestCluster.StartAsync(4, shards: 4);
        Client = new RaftKvClient(N1.Url.Authority);
        await WaitSteadyAsync();
    }

    public ValueTask DisposeAsync()
    {
        Client?.Dispose();
        return _cluster?.DisposeAsync() ?? default;
    }

    internal Task WaitSteadyAsync() => Wait.UntilAsync("all nodes are up, and all shards are led and have no operation", async () =>
        (await Client.ListNodesAsync()).Value?.Nodes.All(node => node.Health == "up") == true
        && (await Client.ListShardsAsync()).Value?.Shards.All(shard => shard is { Leader: not null, Operation: null }) == true);

    internal Task<RawResponse> SendAsync(string method, string target, string body = "") =>
        RawHttp.OnceAsync(N1.ClientPort, method, target, Encoding.UTF8.GetBytes(body));

    internal Task<Shardctl.Ended> RunAsync(string line) => Shardctl.RunAsync([.. line.Split(' '), "--endpoints", N1.Url.Authority]);
}
