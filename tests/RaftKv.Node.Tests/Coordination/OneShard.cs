namespace RaftKv.Node.Tests.Coordination;

/// <summary>One node with one shard, shared by the tests of watches, leases and locks; each uses keys of its own.</summary>
public sealed class OneShard : IAsyncLifetime
{
    private TestCluster? _cluster;

    internal NodeUnderTest Node => _cluster!.Nodes[0];

    public async ValueTask InitializeAsync() => _cluster = await TestCluster.StartAsync(1);

    public ValueTask DisposeAsync() => _cluster?.DisposeAsync() ?? default;
}

[CollectionDefinition(nameof(OneShard))]
public sealed class OneShardTests : ICollectionFixture<OneShard>, IClassFixture<LeftoverCheck>;
