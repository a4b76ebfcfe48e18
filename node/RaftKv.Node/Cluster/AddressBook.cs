using RaftKv.Controller;
using RaftKv.Node.Options;

namespace RaftKv.Node.Cluster;

/// <summary>Where this node looks for its peers.</summary>
/// <param name="hints">From --initial-cluster or the file of peers.</param>
internal sealed class AddressBook(IReadOnlyList<ClusterMember> hints)
{
    /// <summary>
    /// The hint comes first, because it may be the only way from here: a proxy, or a mapped port. The address that the peer gives itself
    /// counts only if there is no hint, or if the hint may be out of date.
    /// </summary>
    public ClusterMember[] CandidatesOf(NodeRecord node)
    {
        ClusterMember[] hinted = [.. hints.Where(hint => hint.Name == node.Name)];
        if (hinted.Length > 0 && node is { HasMoved: false, JoinedAt: 0 }) return hinted;
        return [.. hinted.Union(OptionParser.ParseMembers([$"{node.Name}={node.Facts.PeerAddress}"]))];
    }

    /// <summary>The newest address of a peer, to show it.</summary>
    public string AddressOf(NodeRecord node) => CandidatesOf(node).LastOrDefault()?.Address ?? "";
}
