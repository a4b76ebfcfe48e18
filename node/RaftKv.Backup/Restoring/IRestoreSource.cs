using RaftKv.Contracts;
using RaftKv.Controller;
using RaftKv.Kv;

namespace RaftKv.Backup;

/// <summary>What a cluster is restored from: a point of a backup, or a file of etcd.</summary>
public interface IRestoreSource
{
    SourceCluster Cluster { get; }

    /// <summary>Keys may name further ones, which had ended when they were asked for.</summary>
    IReadOnlyList<LeaseRecord> Leases { get; }

    /// <summary>Of the state that is restored. Where shards count by themselves, the highest of theirs.</summary>
    ulong Revision { get; }

    /// <summary>From here on the source has every version. Null: it has no history.</summary>
    ulong? CompactRevision { get; }

    /// <summary>Adds the versions of at least these hashes, deletes too. Each key's highest one is its state.</summary>
    void AddTo(KeySorter sorter, IReadOnlyList<HashRange> hashes);
}

/// <summary>What a restore takes over besides keys and leases.</summary>
public sealed record SourceCluster(ClusterSettings Settings, AccessState Access)
{
    public RevisionScope Revisions { get; init; } = RevisionScope.Cluster;

    public bool LeaseReads { get; init; }

    /// <inheritdoc cref="ShardMap.LeaseElectionMicros"/>
    public long? LeaseElectionMicros { get; init; }

    /// <inheritdoc cref="Reopen.FenceFloor"/>
    public ulong FenceFloor { get; init; }
}
