using System.Net.Sockets;

namespace RaftKv.Contracts.Dialing;

/// <summary>Keep-alive probes stop a firewall from forgetting a quiet connection, and reveal that the other side has vanished.</summary>
internal static class TcpKeepAlive
{
    /// <summary>On Linux, accepted sockets inherit these options from their listener.</summary>
    public static void Enable(Socket socket, int idleSeconds = 15, int intervalSeconds = 15, int probes = 9)
    {
        try
        {
            socket.SetSocketOption(SocketOptionLevel.Socket, SocketOptionName.KeepAlive, true);
            socket.SetSocketOption(SocketOptionLevel.Tcp, SocketOptionName.TcpKeepAliveTime, idleSeconds);
            socket.SetSocketOption(SocketOptionLevel.Tcp, SocketOptionName.TcpKeepAliveInterval, intervalSeconds);
            socket.SetSocketOption(SocketOptionLevel.Tcp, SocketOptionName.TcpKeepAliveRetryCount, probes);
        }
        catch (SocketException)
        {
            // A client may run on a system that lacks one of the options. The system's own timing then applies.
        }
    }
}
