using RaftKv.Contracts;
using RaftKv.MultiRaft;

namespace RaftKv.Kv.Tests.StateMachine;

public sealed class KeepTtlTests : IDisposable
{
    private static readonly byte[] s_key = Entries.Bytes("a");
    private static readonly KvRequest s_expiring = new(KvOperation.Put, s_key, Entries.Bytes("old"), TtlMillis: 5_000);
    private static readonly KvRequest s_update = new(KvOperation.Put, s_key, Entries.Bytes("new"), TtlMillis: KvRequest.KeepTtl);
    private readonly DrivenShard _shard = new() { Level = Feature.KeepTtl.Level };

    public void Dispose() => _shard.Dispose();

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void The_key_expires_at_its_original_deadline(bool isInTransaction)
    {
        _shard.Apply(s_expiring.Encode());
        _shard.Now += 3_000;
        _shard.Apply((isInTransaction ? new(KvOperation.Txn, default, new KvTxn([], [s_update], []).Encode()) : s_update).Encode());
        _shard.Restart();
        _shard.ExpireAfter(1_999);
        Assert.Equal(Entries.Bytes("new"), _shard.Machine.Get(s_key).Value);
        Assert.Empty(_shard.Check());
        _shard.ExpireAfter(1);
        Assert.False(_shard.Has("a"));
    }

    [Fact]
    public void The_key_ends_with_its_original_lease()
    {
        LeaseName lease = LeaseName.Make(KeyHash.Of(s_key), 1);
        _shard.Apply(new LeaseRequest([lease], 60_000).As(KvOperation.Grant).Encode());
        _shard.Put("a", lease.Id);
        _shard.Apply(s_update.Encode());
        Assert.Equal(Entries.Bytes("new"), _shard.Machine.Get(s_key).Value);
        Assert.Empty(_shard.Check());
        _shard.Apply(new LeaseRequest([lease]).As(KvOperation.Revoke).Encode());
        Assert.False(_shard.Has("a"));
    }

    [Fact]
    public void A_permanent_key_stays_permanent()
    {
        _shard.Put("a");
        _shard.Apply(s_update.Encode());
        Assert.Equal((2UL, 0UL), (_shard.Machine.Get(s_key).Version, _shard.Machine.Get(s_key).TtlMillis));
    }

    [Fact]
    public void Below_level_6_the_entry_has_the_effect_that_it_had_in_release_1_6()
    {
        _shard.Level = Releases.V1_6.Level;
        _shard.Apply(s_expiring.Encode());
        _shard.Apply(s_update.Encode());
        Assert.Equal(ulong.MaxValue - _shard.Now, _shard.Machine.Get(s_key).TtlMillis);
    }
}
