using RaftKv.Contracts;
using RaftKv.Controller;
using RaftKv.Kv;
using RaftKv.MultiRaft.Ports;
using RaftKv.Raft;

namespace RaftKv.Backup;

/// <summary>A node that was built from a source. The caller saves <paramref name="State"/> and <paramref name="Access"/> beside its log.</summary>
/// <param name="Keys">Live ones, in the shards of this node.</param>
public sealed record RestoredNode(DiskIdentity Identity, ClusterState State, AccessState Access, int Shards, long Keys)
{
    /// <summary>So many stores are filled by one pass over the source. Each has files open.</summary>
    private const int ShardsAtOnce = 64;

    /// <summary>Up to this many leases are cheap to end in all shards, so their spreads are not worth a second read.</summary>
    private const int MaxLeasesWithoutSpreads = 1_000;

    /// <summary>
    /// Makes the stores of a node of the new cluster, and then one batch of its empty log that names them. Throws what the source and the
    /// disks throw, and <see cref="MultiRaft.Wire.MalformedException"/> for versions that no cluster can have had.
    /// </summary>
    /// <param name="diskId">Random, never 0.</param>
    /// <param name="openScratch">See <see cref="KeySorter"/>.</param>
    /// <param name="onRead">Hears of the bytes of key and value of each version that is read from the source.</param>
    public static RestoredNode Build(
        NewCluster cluster, IRestoreSource source, string name, ulong diskId, IRaftLog log, IShardStores stores, Func<Stream> openScratch,
        Action<int> onRead)
    {
        (ShardMap map, ClusterState state) = (cluster.MapFor(source.Cluster), cluster.StateFor(source));
        DiskIdentity identity = new(cluster.Id, new NodeId(NodeIdentity.IdOf(name)), diskId, name, map.ToFile());
        AccessState access = source.Cluster.Access.Reopened(source.Cluster.Access.Number + 1);
        ShardDescription[] own = [.. map.Shards.Where(shard => shard.ReplicaOn(identity.Node.Value) is not null)];

        bool needsSpreads = map is { Revisions: RevisionScope.Cluster, Shards.Length: > 1 }
            && source.Leases.Count > MaxLeasesWithoutSpreads;
        Dictionary<long, ulong>? spreads = needsSpreads ? ReadSpreads(source, openScratch) : null;
        long keys = own.Chunk(ShardsAtOnce).Sum(some => Fill(some));
        if (state.Shards[GroupId.Controller].IsOn(identity.Node))
        {
            using IOrderedStore store = stores.Create(GroupId.Controller, NodeBirth.FirstGeneration);
            ControllerMachine.Initialise(store, state, access);
        }

        stores.SyncDirectories();
        foreach (ShardRecord shard in state.Shards.Values.Where(shard => shard.IsOn(identity.Node)))
            NodeBirth.Record(log, shard.Id, NodeBirth.FirstPoint(shard.Members.ReplicaOn(identity.Node), shard.Members, shard.Epoch));
        log.AddInitialised(identity);
        log.Commit();
        return new RestoredNode(identity, state, access, own.Length, keys);

        long Fill(ShardDescription[] shards)
        {
            using KeySorter versions = new(openScratch), putOff = new(openScratch);
            ILookup<long, LeaseRecord> leases = source.Leases.ToLookup(static lease => lease.Id);
            Dictionary<ulong, ShardBuilder> builders = [];
            List<IOrderedStore> open = [];
            try
            {
                foreach (ShardDescription shard in shards)
                {
                    open.Add(stores.Create(new GroupId(shard.Id), NodeBirth.FirstGeneration));
                    ulong? compactRevision = cluster.Continues ? source.CompactRevision : null;
                    builders[shard.Id] = new(open[^1], ShardMeta.AtBirth(shard, map), source.Revision, compactRevision, leases, spreads)
                    {
                        PutOff = (key, value) => putOff.Add(new KeyRecord(key, value, Revision: shard.Id, 0, 0)),
                    };
                }

                source.AddTo(versions, [.. shards.Select(static shard => shard.Range)]);
                foreach (KeyRecord version in versions.Sorted())
                {
                    onRead(version.Key.Length + version.Value.Length);
                    if (builders.TryGetValue(map.ByKey(version.Key.Span).Id, out ShardBuilder? builder)) builder.Add(version);
                }

                foreach (ShardBuilder builder in builders.Values) builder.EndVersions();
                foreach (KeyRecord row in putOff.Sorted()) builders[row.Revision].AddPutOff(row.Key.Span, row.Value.Span);
                foreach (ShardDescription shard in shards) builders[shard.Id].Finish(NodeBirth.ConfigurationOf(shard), state.Settings.History);
                return builders.Values.Sum(static builder => builder.Keys);
            }
            finally
            {
                foreach (IOrderedStore store in open) store.Dispose();
            }
        }
    }

    /// <summary>
    /// Returns the <see cref="LeaseSpread"/> of each lease that has keys. It reads the keys of all shards, also those that this node does
    /// not store, because all replicas of a shard must get the same rows. An old version of a key only makes a spread wider than needed.
    /// </summary>
    private static Dictionary<long, ulong> ReadSpreads(IRestoreSource source, Func<Stream> openScratch)
    {
        using KeySorter versions = new(openScratch) { Wants = static record => record.Lease != 0 };
        source.AddTo(versions, [HashRange.Full]);
        return versions.Sorted().Where(static one => one.Lease != 0)
            .AggregateBy(static one => one.Lease, 0UL, static (bits, one) => bits | LeaseSpread.BitOf(KeyHash.Of(one.Key.Span)))
            .ToDictionary();
    }
}
