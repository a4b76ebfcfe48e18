using RaftKv.Bench;
using RaftKv.Shardctl.Bench.Servers;

namespace RaftKv.Shardctl.Bench.Suites;

/// <summary>The loads of the comparison: 16-byte keys of 100,000, values of 256 bytes.</summary>
internal static class Loads
{
    /// <summary>Few, because that is why clients share connections.</summary>
    public const int FewConnections = 8;

    /// <summary>Every client has a connection of its own. It speaks HTTP/1.1, or gRPC with one stream.</summary>
    public static LoadPlan Own(LoadProtocol protocol, int clients) => new() { Protocol = protocol, Endpoints = [], Clients = clients, Connections = clients };

    /// <summary>The case of a cluster whose clients have a connection each.</summary>
    public static BenchCase Own(BenchCluster cluster, int clients) => new($"{clients} clients, a connection each", cluster, Own(cluster.OwnProtocol, clients));

    /// <summary>The case of a cluster whose clients share a few connections.</summary>
    public static BenchCase Shared(BenchCluster cluster, int clients) => new($"{clients} clients, {FewConnections} connections", cluster, Shared(cluster.SharedProtocol, clients));

    /// <summary>Clients share a few connections, as streams of HTTP/2.</summary>
    public static LoadPlan Shared(LoadProtocol protocol, int clients, int connections = FewConnections) => Own(protocol, clients) with { Connections = connections };

    /// <summary>Writes this many keys over gRPC, with enough clients to be done soon.</summary>
    public static LoadPlan Filling(int keys) => Shared(LoadProtocol.EtcdGrpc, clients: 256) with { Keys = keys };
}
