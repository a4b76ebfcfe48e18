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
        await SettledAsync();
    }

    public ValueTask DisposeAsync()
    {
        Client?.Dispose();
        return _cluster?.DisposeAsync() ?? default;
    }

    internal Task SettledAsync() => _cluster!.SettledAsync();

    internal Task<RawResponse> SendAsync(string method, string target, string body = "") =>
        RawHttp.OnceAsync(N1.ClientPort, method, target, Encoding.UTF8.GetBytes(body));

    internal Task<Shardctl.Ended> RunAsync(string line) => Shardctl.RunAsync([.. line.Split(' '), "--endpoints", N1.Url.Authority]);
}
