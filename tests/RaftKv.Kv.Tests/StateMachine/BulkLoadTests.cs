using RaftKv.Contracts;
using RaftKv.Kv.Tests.Merges;
using RaftKv.MultiRaft;
using RaftKv.MultiRaft.Wire;

namespace RaftKv.Kv.Tests.StateMachine;

/// <summary>Readers of changes and background work get one step in a turn of APPLY, and must keep up with what each turn writes.</summary>
public sealed class BulkLoadTests : IDisposable
{
    private const int RowsPerTurn = 5_000;

    private readonly DrivenShard _shard = new() { Level = Feature.SizedExpiry.Level };
    private int _keys;

    private KvStateMachine Machine => _shard.Machine;

    public void Dispose() => _shard.Dispose();

    [Theory]
    [InlineData("other")]
    [InlineData("k")]
    public void One_read_passes_what_three_turns_have_written(string prefix)
    {
        for (int turn = 0; turn < 3; turn++)
            Load(RowsPerTurn);
        Assert.Equal(Machine.Meta.Revision + 1, Read(prefix, from: 1).Next);
    }

    [Fact]
    public void A_reader_that_is_far_back_takes_small_steps_beside_small_writes()
    {
        Load(RowsPerTurn);
        for (int turn = 0; turn < 40; turn++)
            Load(1);
        Assert.Equal(2_001UL, Read("k", from: 1).Next);
    }

    [Fact]
    public void The_steps_of_a_reader_shrink_when_a_load_has_ended()
    {
        Load(RowsPerTurn);
        for (int read = 0; read < 40; read++)
            Read("other", from: 1);
        Assert.Equal(2_001UL, Read("other", from: 1).Next);
    }

    [Fact]
    public void A_reader_of_large_values_gets_about_a_mebibyte_beside_small_writes_whatever_it_asks_for()
    {
        for (int i = 0; i < 40; i++)
            _shard.Put($"k{i}", valueBytes: 100 * Limits.Kibi);
        for (int turn = 0; turn < 40; turn++)
            _shard.Put("other");
        Assert.Equal(11, Read("k", from: 1).Events.Count);
    }

    [Fact]
    public void The_sweep_keeps_up_with_one_entry_in_each_turn()
    {
        for (int turn = 0; turn < 6; turn++)
        {
            Load(RowsPerTurn);
            _shard.Apply<EtcdApplied>(KvRequest.CompactTo(Machine.Meta.Revision));
            Expire(afterMillis: 2_000);
            Assert.Equal(Machine.Meta.Revision, Machine.Meta.SweptRevision);
        }
    }

    [Fact]
    public void Expiry_keeps_up_with_one_entry_in_each_turn_and_does_not_enlarge_its_own_steps()
    {
        Load(RowsPerTurn, ttlMillis: 1_000);
        Expire(afterMillis: 1_000);
        Assert.Null(Machine.NextDeadlineMillis);
        Assert.Equal(KvRequest.BaseExpiryRows, NextRows());
    }

    [Fact]
    public void Steps_are_small_beside_a_few_writers_and_grow_again_when_those_have_gone()
    {
        Assert.Equal(KvRequest.BaseExpiryRows, NextRows());
        Load(1);
        Assert.All(Enumerable.Range(0, 257).Select(_ => NextRows()), rows => Assert.Equal(KvRequest.MinExpiryRows, rows));
        Assert.Equal(KvRequest.BaseExpiryRows, NextRows());
    }

    [Fact]
    public void Writes_that_change_nothing_enlarge_the_steps_too()
    {
        for (int turn = 0; turn < 200; turn++)
            _shard.Apply(new KvRequest(KvOperation.Delete, Entries.Bytes("absent")).Encode());
        Assert.Equal(800, NextRows());
    }

    [Fact]
    public void A_large_value_enlarges_the_steps()
    {
        _shard.Put("large", valueBytes: 300 * Limits.Kibi);
        Assert.Equal(KvRequest.BaseExpiryRows, NextRows());
    }

    [Fact]
    public void Revisions_are_reserved_for_as_many_writes_as_came_before_the_last_command()
    {
        Load(500, ttlMillis: 1_000);
        Expire(afterMillis: 1_000);
        Assert.Equal((uint)KvRequest.BaseExpiryRows, Machine.ExpiryRevisionsAt(_shard.Now));
    }

    [Fact]
    public void Before_the_upgrade_an_expire_is_written_as_release_1_6_wrote_it()
    {
        _shard.Level = Releases.V1_6.Level;
        Load(RowsPerTurn);
        Assert.Equal(KvRequest.ExpireCommandAt(7), Machine.DeadlineCommandAt(7, revisions: 0).ToArray());
    }

    [Fact]
    public void An_expire_has_rows_for_all_its_revisions_even_if_the_load_has_ended_since_they_were_reserved() =>
        Assert.Equal(2_750, KvRequest.Decode(Machine.DeadlineCommandAt(7, revisions: 3_000)).ExpiryRows);

    [Theory]
    [InlineData(1, KvRequest.MinExpiryRows - 1)]
    [InlineData(1, 16_001)]
    [InlineData(2_251, 2_000)]
    public void Counts_out_of_range_are_malformed(uint revisions, int rows) =>
        Assert.Throws<MalformedException>(() => KvRequest.Decode(KvRequest.ExpireCommandAt(7, revisions, rows)));

    [Fact, Trait("Stage", "long")]
    public void A_count_overtakes_a_load_of_ascending_keys()
    {
        for (int turn = 0; turn < 6; turn++)
            Load(RowsPerTurn);
        LiveBytesCount count = new(HashRange.Full);
        for (int turn = 0; turn < 4 && !count.IsDone; turn++)
        {
            Load(RowsPerTurn);
            Machine.CountOn(count);
        }

        Assert.True(count.IsDone);
    }

    private ChangesChunk Read(string prefix, ulong from) =>
        Machine.Changes(new ChangesRequest(HashRange.Full, EtcdRange.OfPrefix(Entries.Bytes(prefix)), from, 16 * Limits.Mebi));

    private int NextRows() => KvRequest.Decode(Machine.DeadlineCommandAt(7, revisions: 0)).ExpiryRows;

    private void Expire(ulong afterMillis)
    {
        _shard.Now += afterMillis;
        _shard.Apply(Machine.DeadlineCommandAt(0, revisions: 0).ToArray());
    }

    private void Load(int rows, ulong ttlMillis = 0) =>
        _shard.ApplyBatch([
            .. Enumerable.Range(0, rows).Select(_ => ((ShardPair.PutOf($"k{_keys++:d8}") with { TtlMillis = ttlMillis }).Encode(), 0UL)),
        ]);
}
