using System.Net;
using System.Net.Sockets;
using RaftKv.Node.Security;

namespace RaftKv.Node.Sockets;

/// <summary>A listening socket that speaks HTTP. Each of its connections has it as a feature.</summary>
/// <param name="Tls">Null if the port serves plain text.</param>
/// <param name="IsForMonitoring">The port serves only probes and metrics, and needs no user.</param>
internal sealed record ClientPort(Socket Socket, TlsPort? Tls, bool IsForMonitoring)
{
    /// <summary>The bound address, which has the real port even if the options said port 0.</summary>
    public IPEndPoint Address { get; } = (IPEndPoint)Socket.LocalEndPoint!;

    public bool IsLoopback => IPAddress.IsLoopback(Address.Address);
}
