using RaftKv.Node.Security;

namespace RaftKv.Node.Services;

/// <summary>The member <c>security</c> of a node's status.</summary>
/// <param name="Clients">Absent if the port has no TLS, and so is <paramref name="Peers"/>.</param>
internal sealed record SecurityJson(bool AuthEnabled, TlsJson? Clients, TlsJson? Peers, SecurityAlarm[] Alarms);

/// <param name="Expires">When the port's own certificate does.</param>
/// <param name="PlainConnections">Accepted connections that speak no TLS.</param>
internal sealed record TlsJson(DateTime Expires, bool AllowsPlain, int PlainConnections);

/// <summary>What this node tells about its protection.</summary>
internal sealed class SecurityView(NodeTls tls, SecurityAlarms alarms)
{
    public string PeerScheme => tls.Peer is null ? "http" : "https";

    public SecurityJson Describe(bool isAuthEnabled) => new(isAuthEnabled, Describe(tls.Client), Describe(tls.Peer), [.. alarms.Raised]);

    private static TlsJson? Describe(TlsPort? port) => port is null ? null : new(port.Own.NotAfter.UtcDateTime, port.AllowsPlain, port.PlainConnections);
}
