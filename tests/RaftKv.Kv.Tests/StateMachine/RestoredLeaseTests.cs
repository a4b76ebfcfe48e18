using RaftKv.Backup;
using RaftKv.Contracts;
using RaftKv.Fakes.Backups;
using RaftKv.MultiRaft.Ports;
using RaftKv.MultiRaft.Wire;
using RaftKv.Raft;

namespace RaftKv.Kv.Tests.StateMachine;

public sealed class RestoredLeaseTests
{
    [Fact]
    public void Many_restored_leases_spread_only_over_their_keys_including_those_on_other_nodes()
    {
        LeaseName[] leases = [.. Enumerable.Range(1, 1_001).Select(i => LeaseName.Make(0, (ulong)i))];
        KeyRecord[] keys = [.. leases.Select(lease => ListedSource.Put($"key{lease.Id}", revision: 2) with { Lease = lease.Id })];
        ListedSource source = new(keys) { Leases = [.. leases.Select(lease => new LeaseRecord(lease.Id, lease.Home, 1_000))] };
        SimShardStores stores = new();
        NewCluster cluster = new(Id: 1, ["n1", "n2"], Shards: 2, Replicas: 1, Revision: 10);
        RestoredNode.Build(cluster, source, "n1", diskId: 1, new MemoryLog(new Trace()), stores, () => new MemoryStream(), _ => { });

        IOrderedStore home = stores.Open(new GroupId(1), NodeBirth.FirstGeneration);
        var spreads = leases.Select(lease => LeaseRow.Read(home.Get(RowLayout.LeaseKey(new ByteWriter(), lease.Id))!).Spread);
        Assert.Equal(keys.Select(static key => LeaseSpread.BitOf(KeyHash.Of(key.Key.Span))), spreads);
    }
}
