using System.Net;
using System.Net.Sockets;
using RaftKv.Node.Options;

namespace RaftKv.Node.Cluster;

/// <summary>The addresses of --join. One name may stand for many nodes, as that of a headless service in Kubernetes does.</summary>
internal static class JoinAddresses
{
    /// <summary>A name with one address or none stays as it is: dialling it says what is wrong.</summary>
    public static async Task<ClusterMember[]> ResolveAsync(NodeOptions options, CancellationToken cancel)
    {
        IPAddress[][] found = await Task.WhenAll(options.Join!.Select(given => LookUpAsync(given.Host, cancel)));
        return [.. options.Join!.Zip(found).SelectMany(pair => Expand(pair.First, pair.Second, options.ListenPeer.AddressFamily))];
    }

    /// <summary>Leaves out this node, which answers no peer while it joins, unless there is no other.</summary>
    public static async Task<ClusterMember[]> ResolveOthersAsync(NodeOptions options, CancellationToken cancel)
    {
        ClusterMember[] all = await ResolveAsync(options, cancel);
        if ((options.AdvertisePeer ?? options.InitialCluster?.FirstOrDefault(member => member.Name == options.Name)) is not { } own) return all;
        string[] hosts = [own.Host, .. (await LookUpAsync(own.Host, cancel)).Select(address => $"{address}")];
        return Array.FindAll(all, member => member.Port != own.Port || !hosts.Contains(member.Host)) is [_, ..] others ? others : all;
    }

    /// <summary>A node may have an address of each family, so only one family counts: that of this node's own port, if the name has it.</summary>
    public static IEnumerable<ClusterMember> Expand(ClusterMember given, IPAddress[] found, AddressFamily own)
    {
        IPAddress[] nodes = Array.FindAll(found, address => address.AddressFamily == own) is [_, ..] alike ? alike : found;
        return nodes.Length < 2 ? [given] : nodes.Select(address => $"{address}").Order(StringComparer.Ordinal).Select(host => given with { Host = host });
    }

    private static async Task<IPAddress[]> LookUpAsync(string host, CancellationToken cancel)
    {
        try
        {
            return await Dns.GetHostAddressesAsync(host, cancel);
        }
        catch (Exception unknown) when (unknown is SocketException or ArgumentException)
        {
            return [];
        }
    }
}
