using System.Net;
using System.Net.Sockets;
using RaftKv.Node.Security;

namespace RaftKv.Node.Sockets;

/// <summary>A listening socket that speaks HTTP. Each of its connections has it as a feature.</summary>
/// <param name="Tls">Null if it speaks plain text.</param>
/// <param name="IsForMonitoring">It serves only probes and metrics, and asks nobody for credentials.</param>
internal sealed record ClientPort(Socket Socket, TlsPort? Tls, bool IsForMonitoring)
{
    /// <summary>The address with its real port, also if port 0 was asked for.</summary>
    public IPEndPoint Address { get; } = (IPEndPoint)Socket.LocalEndPoint!;
}
