using RaftKv.Contracts.Health;
using RaftKv.MultiRaft.Ports;

namespace RaftKv.Controller;

/// <summary>Judges by the peers' handshakes whether the cluster may move to a newer version. On the STEP thread.</summary>
/// <remarks>A handshake tells both a node's protocol and its hold, so nobody can see the new release without the hold.</remarks>
internal sealed class Upgrade(AgentOptions options, IPeerLinks links, Silences silences)
{
    /// <summary>Each release has a cluster version, and features that wait until the cluster has reached it.</summary>
    private static readonly (byte Version, string Name, string[] Features)[] s_releases =
    [
        (ClusterState.ControlledVersion, "1.1", []),
        (ClusterState.BudgetVersion, "1.2", ["users", "backups", "cross-shard requests", "history settings", "replica checks"]),
        (ClusterState.UniqueLeasesVersion, "1.3",
        [
            "merges", "unique lease IDs across shards", "limits on a user's leases", "transactions on prefixes",
            "the controller's view of degraded nodes",
        ]),
        (ClusterState.ClusterTimeVersion, "1.4",
        [
            "one Raft term in etcd's API", "idempotency records that follow the majority's clock", "max-entry-size", "--max-txn-ops",
            "calls with fewer round trips", "leaders that stay with the sequencer", "etcd's member add, promote and update",
            "quotas and shardctl du",
        ]),
        (ClusterState.CountedExpiryVersion, "1.5",
        [
            "expiry that uses fewer revisions", "a replicas setting that overrides --replicas", "shard split --up-to",
        ]),
    ];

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

    /// <summary>
    /// Tells whether the next change is a new cluster's first, and should set <see cref="ClusterSettings.DefaultShardBytes"/>. It precedes
    /// every command. An initial member that has not started yet is no obstacle, because all releases can apply the setting.
    /// </summary>
    public bool BeginsWithLargeShards(ClusterState state)
    {
        // A restored state has a number. A cluster of release 1.0 has none, but its version is lower.
        bool isNew = state is { Number: 0, IsBootstrapping: true };
#if MUTANTS
        isNew |= Mutants.On(Mutant.UpgradeRaisesShardSize);
#endif
        ushort protocol = Admission.ProtocolOf(ClusterState.LargeShardsVersion);
        return isNew && state.Settings.MaxShardBytes == ClusterSettings.InitialShardBytes && HoldOf(state) is null
            && !state.Members.Any(node => links.ProtocolOf(node.Id) is > 0 and var spoken && spoken < protocol);
    }

    /// <summary>Tells whether the next version would otherwise change how a cluster of an earlier release splits and merges.</summary>
    public static bool InheritsShardSize(ClusterState state, byte nextVersion) =>
        state is { IsBootstrapping: false, Version: < ClusterState.LargeShardsVersion } && nextVersion >= ClusterState.LargeShardsVersion
        && state.Settings.MaxShardBytes > ClusterSettings.InitialShardBytes;

    /// <summary>Returns the nodes that are not known to speak the version's protocol. A node that is down does not count.</summary>
    public string[] Outdated(long now, ClusterState state, byte version) =>
    [
        .. from node in state.Members
        where node.Id != options.Own.Id && links.ProtocolOf(node.Id) < Admission.ProtocolOf(version)
        where silences.MillisOf(now, node.Id) < state.Settings.DownAfterMillis
        select node.Name,
    ];

    /// <summary>Returns the nodes that are not known to run the release that a merge, or the end of an upgrade, needs.</summary>
    public string[] OutdatedFor(long now, ClusterState state, CommandKind command) => command switch
    {
        CommandKind.Finalize => Outdated(now, state, ClusterState.NewestVersion),
        CommandKind.Merge or CommandKind.MergeDown => Outdated(now, state, ClusterState.MergesVersion),
        _ => [],
    };

    /// <summary>Any thread may call this. A cluster of release 1.0 cannot be held, because it has no controller to finalize it.</summary>
    public UpgradeHold? HoldOf(ClusterState state)
    {
        if (state.Version is < ClusterState.ControlledVersion or ClusterState.NewestVersion) return null;
        var holders = state.Members.Where(node => node.Id == options.Own.Id ? options.HoldsUpgrade : links.HoldsUpgrade(node.Id));
        if (holders.Select(static node => node.Name).Order(StringComparer.Ordinal).ToArray() is not [_, ..] names) return null;
        var later = s_releases.Where(release => release.Version > state.Version);
        return new(s_releases.Last(release => release.Version <= state.Version).Name, names, [.. later.SelectMany(one => one.Features)]);
    }
}
