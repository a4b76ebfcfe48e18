using RaftKv.MultiRaft;
using RaftKv.MultiRaft.Wire;

namespace RaftKv.Kv.Tests.StateMachine;

/// <summary>A restore assumes that a cluster uses fewer than a million revisions a second, so expiry must not waste them.</summary>
public sealed class ExpiryRevisionTests : IDisposable
{
    private const ulong TtlMillis = 5_000;

    private readonly DrivenShard _shard = new() { Level = Feature.ClusterTime.Level };
    private int _keys;

    public ExpiryRevisionTests()
    {
        _shard.Apply(KvRequest.AdoptCommand);
        _shard.Level = Feature.CountedExpiry.Level;
    }

    private KvStateMachine Machine => _shard.Machine;

    private int LiveKeys => Enumerable.Range(0, _keys).Count(i => _shard.Has($"k{i}"));

    public void Dispose() => _shard.Dispose();

    [Fact]
    public void Below_level_5_an_expire_is_written_as_release_1_4_wrote_it()
    {
        _shard.Level = Feature.ClusterTime.Level;
        Put(1);
        Assert.Equal(KvRequest.ExpireCommandAt(7), Machine.DeadlineCommandAt(7, Machine.ExpiryRevisionsAt(_shard.Now)).ToArray());
        Assert.Equal(KvRequest.ExpireCommandAt(7), Machine.DeadlineCommandAt(7, revisions: 0).ToArray());
        Assert.Equal([1_250U], ExpireAfter(TtlMillis));
    }

    [Theory]
    [InlineData(0, 5)]
    [InlineData(2, 3)]
    [InlineData(5, 0)]
    public void An_expire_ends_no_more_than_it_has_revisions_for(int leases, int keys)
    {
        PutLeased(leases);
        Put(keys);
        _shard.Now += TtlMillis;
        Expire(revisions: 3);
        Assert.Equal(2, LiveKeys);
        ExpireAfter(100);
        Assert.Equal(0, LiveKeys);
        Assert.Empty(_shard.Check());
    }

    [Fact]
    public void Steady_expiry_reserves_about_what_is_due_however_much_expires_later()
    {
        PutLeased(300, ttlMillis: 100 * TtlMillis);
        Put(300, ttlMillis: 100 * TtlMillis);
        for (int round = 0; round < 5; round++)
        {
            Put(2);
            Assert.InRange(Assert.Single(ExpireAfter(TtlMillis)), 2U, 12U);
        }
    }

    [Fact]
    public void A_mass_expiry_of_keys_has_full_entries_from_the_second_on()
    {
        Put(3_000);
        Assert.Equal([8U, 1_000U, 1_000U, 1_000U], ExpireAfter(TtlMillis));
        Assert.Equal(0, LiveKeys);
    }

    /// <summary>A pause follows each entry that ends leases, so even the first one must not be short of revisions.</summary>
    [Fact]
    public void A_mass_expiry_of_leases_has_full_entries_at_once_and_reserves_nothing_for_them_during_a_grace()
    {
        PutLeased(600);
        ExpireAfter(TtlMillis);
        Assert.Equal(350, LiveKeys);
        ExpireAfter(100);
        Assert.Equal(100, LiveKeys);
        ExpireAfter(1_000);
        Assert.Equal((100, 8U), (LiveKeys, Machine.ExpiryRevisionsAt(_shard.Now)));
        Assert.Equal([108U], ExpireAfter(3_000));
        Assert.Equal(0, LiveKeys);
    }

    [Fact]
    public void Locked_keys_neither_use_up_revisions_nor_delay_the_keys_after_them()
    {
        Put(40);
        byte[] txn = Merges.ShardPair.TxnOf([.. Enumerable.Range(0, 20).Select(i => $"k{i}")]).Encode();
        Apply(new TxnPart(new TxnId(1, 1, 1, 0), Machine.Meta.Epoch.Version, txn).As(KvOperation.Prepare).Encode());
        ExpireAfter(TtlMillis);
        Assert.Equal(20, LiveKeys);
    }

    [Theory]
    [InlineData(0)]
    [InlineData(1_251)]
    public void A_count_out_of_range_is_malformed(uint revisions) =>
        Assert.Throws<MalformedException>(() => KvRequest.Decode(KvRequest.ExpireCommandAt(7, revisions)));

    private void Apply(byte[] command) => _shard.Apply(command, Machine.Meta.Revision + 1);

    private void Put(int count, ulong ttlMillis = TtlMillis, long lease = 0)
    {
        for (int i = 0; i < count; i++)
            Apply(new KvRequest(KvOperation.Put, Entries.Bytes($"k{_keys++}"), TtlMillis: ttlMillis) { Lease = lease }.Encode());
    }

    private void PutLeased(int count, ulong ttlMillis = TtlMillis)
    {
        for (int id = 1; id <= count; id++)
        {
            _shard.Apply(new LeaseRequest([LeaseName.Of(id)], ttlMillis).As(KvOperation.Grant).Encode());
            Put(1, ttlMillis: 0, lease: id);
        }
    }

    private void Expire(uint revisions)
    {
        ulong before = Machine.Meta.Revision;
        Apply(Machine.DeadlineCommandAt(0, revisions).ToArray());
        Assert.Equal(before + revisions, Machine.Meta.Revision);
    }

    /// <summary>Applies entries while something is due, as a leader does, and returns how many revisions each has reserved.</summary>
    private List<uint> ExpireAfter(ulong millis)
    {
        _shard.Now += millis;
        List<uint> reserved = [];
        while (Machine.EndsKeysAt(_shard.Now))
        {
            Assert.InRange(reserved.Count, 0, 10);
            reserved.Add(Machine.ExpiryRevisionsAt(_shard.Now));
            Expire(reserved[^1]);
        }

        return reserved;
    }
}
