using System.Net.Sockets;

namespace RaftKv.Contracts.Dialing;

/// <summary>Keep-alive probes stop a firewall from forgetting a quiet connection, and reveal that the other side has vanished.</summary>
internal static class TcpKeepAlive
{
    private const int IntervalSeconds = 15;
    private const int Probes = 9;

    /// <summary>On Linux, accepted sockets inherit these options from their listener.</summary>
    public static void Enable(Socket socket)
    {
        try
        {
            socket.SetSocketOption(SocketOptionLevel.Socket, SocketOptionName.KeepAlive, true);
            socket.SetSocketOption(SocketOptionLevel.Tcp, SocketOptionName.TcpKeepAliveTime, IntervalSeconds);
            socket.SetSocketOption(SocketOptionLevel.Tcp, SocketOptionName.TcpKeepAliveInterval, IntervalSeconds);
            socket.SetSocketOption(SocketOptionLevel.Tcp, SocketOptionName.TcpKeepAliveRetryCount, Probes);
        }
        catch (SocketException)
        {
            // A client may run on a system that lacks one of the options. The system's own timing then applies.
        }
    }
}
