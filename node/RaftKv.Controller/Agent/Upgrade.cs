using RaftKv.Contracts.Health;
using RaftKv.MultiRaft.Ports;

namespace RaftKv.Controller;

/// <summary>Judges by the peers' handshakes whether the cluster may move to a newer version. On the STEP thread.</summary>
/// <remarks>A handshake tells both a node's protocol and its hold, so nobody can see the new release without the hold.</remarks>
internal sealed class Upgrade(AgentOptions options, IPeerLinks links, Silences silences)
{
    /// <summary>Returns the newest version that every node knows, or the current one while a node holds the upgrade.</summary>
    public byte NextVersion(long now, ClusterState state)
    {
        byte version = ClusterState.NewestVersion;
        while (version > state.Version && Outdated(now, state, version).Length > 0) version--;
#if MUTANTS
        if (Mutants.On(Mutant.HeldUpgradeIsFinalized)) return version;
#endif
        return HoldOf(state) is null ? version : state.Version;
    }

    /// <summary>Returns the nodes that are not known to speak the version's protocol. A node that is down does not count.</summary>
    public string[] Outdated(long now, ClusterState state, byte version = ClusterState.NewestVersion) =>
    [
        .. from node in state.Members
        where node.Id != options.Own.Id && links.ProtocolOf(node.Id) < Admission.ProtocolOf(version)
        where silences.MillisOf(now, node.Id) < state.Settings.DownAfterMillis
        select node.Name,
    ];

    /// <summary>Any thread may call this. A cluster of release 1.0 cannot be held, because it has no controller to finalize it.</summary>
    public UpgradeHold? HoldOf(ClusterState state)
    {
        if (state.Version is < ClusterState.ControlledVersion or ClusterState.NewestVersion) return null;
        var holders = state.Members.Where(node => node.Id == options.Own.Id ? options.HoldsUpgrade : links.HoldsUpgrade(node.Id));
        if (holders.Select(static node => node.Name).Order(StringComparer.Ordinal).ToArray() is not [_, ..] names) return null;
        string[] ofNewest =
        [
            "unique lease IDs across shards", "limits on a user's leases", "transactions on prefixes",
            "the controller's view of degraded nodes",
        ];
        return state.Version == ClusterState.BudgetVersion
            ? new("1.2", names, ofNewest)
            : new("1.1", names, ["users", "backups", "cross-shard requests", "history settings", "replica checks", .. ofNewest]);
    }
}
