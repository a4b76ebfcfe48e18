using RaftKv.Client;
using RaftKv.Shardctl.Tests.Coordination;

namespace RaftKv.Shardctl.Tests.Clients;

/// <summary>One real node with four shards that share their revisions. The tests that use it run in turn, and have keys of their own.</summary>
public sealed class SequencedNode : IAsyncLifetime
{
    private TestCluster? _cluster;

    internal RaftKvClient Kv { get; private set; } = null!;

    internal NodeUnderTest Node => _cluster!.Nodes[0];

    internal string ConnectionString => $"{Node.Url.Authority};Timeout={Wait.Limit}";

    public async ValueTask InitializeAsync()
    {
        _cluster = await TestCluster.StartAsync(1, shards: 4);
        Kv = ShardedNode.ClientOf(Node);
    }

    public ValueTask DisposeAsync()
    {
        Kv?.Dispose();
        return _cluster?.DisposeAsync() ?? default;
    }

    internal static Task<PrefixSnapshot> ShowsAsync(PrefixMirror mirror, Func<PrefixSnapshot, bool> isWanted) =>
        mirror.FollowAsync().FirstAsync(isWanted).AsTask().WaitAsync(Wait.Limit);
}

[CollectionDefinition(nameof(SequencedNode))]
public sealed class SequencedNodeCollection : ICollectionFixture<SequencedNode>;
