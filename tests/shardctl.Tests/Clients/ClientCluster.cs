using RaftKv.Testing;

namespace RaftKv.Shardctl.Tests.Clients;

/// <summary>Starts clusters as the users of RaftKv.Testing do, but with the node of this build.</summary>
internal static class ClientCluster
{
    public static RaftKvTestClusterOptions Options => new() { NodeProgram = NodeUnderTest.Program, Timeout = Wait.Limit };

    public static async Task<RaftKvTestCluster> StartAsync(int nodes, int shards = 1, params string[] arguments)
    {
        var cluster = await RaftKvTestCluster.StartAsync(Options with { Nodes = nodes, Shards = shards, NodeArguments = arguments });
        SupervisedCluster.Register(cluster);
        return cluster;
    }
}
