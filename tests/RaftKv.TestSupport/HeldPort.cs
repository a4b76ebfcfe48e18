using System.Collections.Concurrent;
using System.Net;
using System.Net.Sockets;

namespace RaftKv.TestSupport;

/// <summary>Ports for servers inside a test program, which the kernel gives to nobody else for as long as the program lives.</summary>
/// <remarks>
/// A port that was only closed may go to a test that runs at the same time, and whoever still dials it would reach that one's server.
/// A socket that is bound and does not listen prevents this. It refuses connections, and a server may still listen on its port.
/// </remarks>
public static class HeldPort
{
    private static readonly ConcurrentBag<Socket> s_holders = [];

    public static int Next()
    {
        Socket holder = new(AddressFamily.InterNetwork, SocketType.Stream, ProtocolType.Tcp);
        holder.Bind(new IPEndPoint(IPAddress.Loopback, 0));
        s_holders.Add(holder);
        return ((IPEndPoint)holder.LocalEndPoint!).Port;
    }
}
