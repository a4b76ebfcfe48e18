namespace RaftKv.Bench;

/// <summary>The command lines of etcd.</summary>
public static class EtcdProgram
{
    /// <summary>The largest quota that etcd recommends. It decides only when writes are refused for want of space.</summary>
    private const string QuotaBytes = "8589934592";

    /// <summary>The first line of <c>etcd --version</c>; null when the program is no etcd.</summary>
    public static async Task<string?> VersionAsync(string program, CancellationToken cancellation)
    {
        try
        {
            string line = (await new Tool(program, "etcd-server").RunAsync(["--version"], cancellation)).Split('\n')[0].Trim();
            return line.StartsWith("etcd Version: ", StringComparison.Ordinal) ? line : null;
        }
        catch (LoadException)
        {
            return null; // There is no such program, or it failed.
        }
    }

    /// <summary>
    /// The command of a member with etcd's default settings, except for a quota that lets a long load go on. Addresses are
    /// <c>host:port</c>.
    /// </summary>
    /// <param name="listenPeer">Where it listens for the others.</param>
    /// <param name="cluster">Names of all members, this one included, and the addresses at which they find each other.</param>
    public static string[] Command(string program, string name, string dataDirectory, string client, string listenPeer, IReadOnlyList<(string Name, string Address)> cluster) =>
    [
        program, "--name", name, "--data-dir", dataDirectory, "--quota-backend-bytes", QuotaBytes,
        "--listen-client-urls", $"http://{client}", "--advertise-client-urls", $"http://{client}",
        "--listen-peer-urls", $"http://{listenPeer}", "--initial-advertise-peer-urls", $"http://{cluster.First(member => member.Name == name).Address}",
        "--initial-cluster", string.Join(',', cluster.Select(member => $"{member.Name}=http://{member.Address}")), "--initial-cluster-token", "raftkv-bench",
    ];
}
