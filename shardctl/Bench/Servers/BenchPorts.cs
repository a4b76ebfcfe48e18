using RaftKv.Shardctl.Playground;

namespace RaftKv.Shardctl.Bench.Servers;

/// <summary>
/// Finds free ports below those that the system gives out by itself. So a server that is restarted finds its ports still free.
/// </summary>
internal static class BenchPorts
{
    private const int Lowest = 24_000;
    private const int Highest = 30_000;

    /// <summary>
    /// The first server's client port. At this moment all ports of this many servers are free, laid out as in the playground.
    /// </summary>
    public static int First(int servers)
    {
        while (true)
        {
            int first = Random.Shared.Next(Lowest, Highest);
            if (PlaygroundNode.All(new PlaygroundSettings(servers, 1, 1, first), "").All(node => LocalPorts.IsFree(node.ClientPort) && LocalPorts.IsFree(node.PeerPort) && LocalPorts.IsFree(node.PeerPort + 1))) return first;
        }
    }
}
