using System.Globalization;
using System.Net;
using System.Net.Sockets;

namespace RaftKv.TestSupport.Nodes;

/// <summary>
/// Ports nobody uses, below the range from which the kernel takes those of outgoing connections: a node that starts later, or again,
/// must find its own free. No port is given twice, so everything in a test program that needs one asks here.
/// </summary>
/// <remarks>
/// A port is still free for seconds after it was given, until its node has started. So that no other program takes it meanwhile, this one
/// claims whole blocks for as long as it lives, by listening on their first ports. The harness claims its block in the same way.
/// </remarks>
public static class FreePorts
{
    public const int BlockSize = 500;

    private const int First = 10_000;
    private const int UsualEnd = 32_000;
    private static readonly int s_end = Math.Min(UsualEnd, FirstOutgoing());
    private static readonly Lock s_lock = new();
    private static readonly Dictionary<int, TcpListener> s_claims = [];
    private static int s_next = Random.Shared.Next(First, s_end);

    public static int Next() => Block(1);

    /// <summary>The first of so many ports in a row.</summary>
    public static int Block(int count)
    {
        lock (s_lock)
        {
            for (int tried = 0; tried < s_end - First; tried++)
            {
                if (s_next + count > s_end) s_next = First;
                int first = s_next++;
                if (!Enumerable.Range(first, count).All(port => IsOurs(BlockOf(port)) && IsFree(port))) continue;
                s_next = first + count;
                return first;
            }
        }

        throw new InvalidOperationException($"no {count} free ports in a row from {First} to {s_end}");
    }

    /// <summary>The first port of the block that has <paramref name="port"/>.</summary>
    public static int BlockOf(int port) => port - (port % BlockSize);

    /// <summary>Null if the block is claimed already.</summary>
    public static TcpListener? TryClaim(int block)
    {
        TcpListener claim = new(IPAddress.Loopback, block);
        try
        {
            claim.Start();
            return claim;
        }
        catch (SocketException)
        {
            claim.Dispose();
            return null;
        }
    }

    private static bool IsOurs(int block) => s_claims.ContainsKey(block) || (TryClaim(block) is { } claim && s_claims.TryAdd(block, claim));

    private static bool IsFree(int port)
    {
        using Socket socket = new(AddressFamily.InterNetwork, SocketType.Stream, ProtocolType.Tcp);
        try
        {
            socket.Bind(new IPEndPoint(IPAddress.Loopback, port));
            return true;
        }
        catch (SocketException)
        {
            return false;
        }
    }

    private static int FirstOutgoing()
    {
        int first = int.Parse(File.ReadAllText("/proc/sys/net/ipv4/ip_local_port_range").Split('\t', ' ')[0], CultureInfo.InvariantCulture);
        // On a machine where that is nearly every port there is no better place than the usual one.
        return first > First + 1000 ? first : UsualEnd;
    }
}
