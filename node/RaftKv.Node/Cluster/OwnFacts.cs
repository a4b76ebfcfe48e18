using System.Net;
using RaftKv.Controller;
using RaftKv.Node.Options;
using RaftKv.Node.Sockets;
using RaftKv.Node.Storage;

namespace RaftKv.Node.Cluster;

/// <summary>What this node tells the cluster about itself.</summary>
internal static class OwnFacts
{
    public static NodeFacts Of(NodeOptions options, BoundPorts ports, DataDirectory directory, ClusterMember[] hints, ulong diskId)
    {
        string? listed = ListedIn(hints, options);
        string? listenedAt = directory.ReadListenedAt();
        if (listed == ports.Peer.ToString() && listed != listenedAt) directory.WriteListenedAt(listed);
        return new NodeFacts(options.Name, diskId, PeerAddressOf(options, ports.Peer, hints, listenedAt))
        {
            // A node that listens on all addresses and advertises none has no URL that holds on other machines.
            ClientUrl = options.AdvertiseClient ?? (IsWildcard(ports.Client) ? "" : $"{options.ClientScheme}://{ports.Client}"),
            Zone = options.Zone,
            CapacityBytes = new DriveInfo(directory.Path).TotalSize,
            ElectionPriority = (byte)options.ElectionPriority,
        };
    }

    /// <summary>
    /// An entry of the list that differs from the listening address is a name or a mapped port, and holds. But if the node has once
    /// listened right there, it has moved. Throws <see cref="OptionException"/>.
    /// </summary>
    public static string PeerAddressOf(NodeOptions options, IPEndPoint listening, IEnumerable<ClusterMember> hints, string? listenedAt)
    {
        if (options.AdvertisePeer is { } advertised) return advertised.Address;
        if (ListedIn(hints, options) is { } listed && (listed != listenedAt || IsWildcard(listening))) return listed;
        return IsWildcard(listening)
            ? throw new OptionException($"--listen-peer {listening} is no address that other nodes can dial: give --advertise-peer too")
            : listening.ToString();
    }

    private static string? ListedIn(IEnumerable<ClusterMember> hints, NodeOptions options) =>
        hints.FirstOrDefault(hint => hint.Name == options.Name)?.Address;

    private static bool IsWildcard(IPEndPoint port) => port.Address.Equals(IPAddress.Any) || port.Address.Equals(IPAddress.IPv6Any);
}
