using System.Net;
using System.Net.Sockets;
using RaftKv.Node.Security;

namespace RaftKv.Node.Sockets;

/// <summary>A listening socket that speaks HTTP. Each of its connections has it as a feature.</summary>
/// <param name="Address">The address as the options name it, but with the real port if they said port 0.</param>
/// <param name="Tls">Null if the port serves plain text.</param>
/// <param name="IsForMonitoring">The port serves only probes and metrics, and needs no user.</param>
internal sealed record ClientPort(Socket Socket, IPEndPoint Address, TlsPort? Tls, bool IsForMonitoring)
{
    public bool IsLoopback => IPAddress.IsLoopback(Address.Address);
}
