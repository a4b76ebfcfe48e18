namespace RaftKv.Node.Tests.CrossShard;

/// <summary>One node with eight shards and one sequence. Each test uses keys of its own.</summary>
public sealed class EightShards : IAsyncLifetime
{
    private TestCluster? _cluster;

    internal NodeUnderTest Node => _cluster!.Nodes[0];

    public async ValueTask InitializeAsync() => _cluster = await TestCluster.StartAsync(1, shards: 8);

    public ValueTask DisposeAsync() => _cluster?.DisposeAsync() ?? default;
}
