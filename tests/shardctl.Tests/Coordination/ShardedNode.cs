using RaftKv.Client;
using RaftKv.Shardctl.Tests.Clients;
using RaftKv.Testing;

namespace RaftKv.Shardctl.Tests.Coordination;

/// <summary>One real node with four shards. The tests that share it have keys of their own.</summary>
public sealed class ShardedNode : IAsyncLifetime
{
    /// <summary>No test lasts so long, so no lease with this ttl runs out.</summary>
    internal static readonly TimeSpan Long = TimeSpan.FromMinutes(10);

    private RaftKvTestCluster? _cluster;

    internal RaftKvClient Client => _cluster!.Client;

    internal string Endpoint => _cluster!.ConnectionString;

    public async ValueTask InitializeAsync() => _cluster = await ClientCluster.StartAsync(1, shards: 4, TestCluster.OwnRevisions);

    public ValueTask DisposeAsync() => _cluster?.DisposeAsync() ?? default;

    internal static RaftKvClient ClientOf(NodeUnderTest node) => ClientOf(new ClientEndpoint("127.0.0.1", node.ClientPort));

    internal static RaftKvClient ClientOf(ClientEndpoint node) => new(new RaftKvClientOptions { Endpoints = [node], Timeout = Wait.Limit });

    internal static async Task<T> NextAsync<T>(IAsyncEnumerator<T> stream)
    {
        Assert.True(await stream.MoveNextAsync().AsTask().WaitAsync(Wait.Limit));
        return stream.Current;
    }

    internal static Task FiresAsync(CancellationToken token) =>
        Wait.UntilAsync("the token", () => Task.FromResult(token.IsCancellationRequested));

    internal Task OneWaitsAsync(string name) =>
        Wait.UntilAsync($"one waits for {name}", async () => await Client.GetHolderAsync(name) is { Waiting: 1 });

    internal Task<Shardctl.Ended> RunAsync(string line) => Shardctl.RunAsync(["--endpoints", Endpoint, .. line.Split(' ')]);
}

[CollectionDefinition(nameof(ShardedNode))]
public sealed class ShardedNodeCollection : ICollectionFixture<ShardedNode>, IClassFixture<LeftoverCheck>;
