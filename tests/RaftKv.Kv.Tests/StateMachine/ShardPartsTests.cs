using RaftKv.Contracts;
using RaftKv.Contracts.Etcd;
using RaftKv.MultiRaft;
using RaftKv.Raft;
using static RaftKv.Kv.Tests.StateMachine.Entries;

namespace RaftKv.Kv.Tests.StateMachine;

/// <summary>Each part of a shard keeps its invariant without the state machine. A test builds only the parts that it uses.</summary>
public sealed class ShardPartsTests : IDisposable
{
    private readonly SimStore _store = new();
    private readonly ShardBatch _shard;
    private Entry _entry;

    public ShardPartsTests()
    {
        ShardMeta meta = Shard.BirthMeta(HashRange.Full);
        MultiRaft.Ports.WriteBatch birth = new();
        birth.Put(RowLayout.MetaKey, meta.Encode(new()));
        _store.Write(birth);
        _shard = new ShardBatch(Shard.Id, _store, Contracts.Limits.Default with { MaxKeysPerLease = 2 });
        NextEntry();
    }

    private VersionStore Versions => field ??= new VersionStore(_shard, Contracts.Limits.Mebi, shortcutKeys: 1);

    private TtlIndex Ttls => field ??= new TtlIndex(_shard);

    private ShardLeases Leases => field ??= new ShardLeases(_shard, Versions);

    private KeyWriter Writer => field ??= new KeyWriter(_shard, Versions, Ttls, Leases);

    private ShardTransactions Transactions => field ??= new(_shard, Versions, Leases, Writer, new IdempotencyTable(_shard, 1));

    public void Dispose() => _store.Dispose();

    [Fact]
    public void Held_rows_reach_the_store_together_with_their_meta_row()
    {
        _shard.Rows.Put(RowLayout.PurgeKey, "held"u8);
        _shard.Writing += () => _shard.Rows.Put(RowLayout.HistoryKey, "put off"u8);
        Assert.Single(Shard.RowsOf(_store));
        _shard.WriteHeld();
        Assert.Equal((3, _shard.Meta), (Shard.RowsOf(_store).Count, ShardMeta.ReadFrom(_store, Shard.Id)));
    }

    [Fact]
    public void The_revisions_of_an_entry_ascend_from_its_floor()
    {
        NextEntry(floor: 7);
        Assert.Equal([7UL, 7UL, 8UL], [_shard.Revisions.Next, _shard.Revisions.Take(), _shard.Revisions.Take()]);
        NextEntry(floor: 3);
        Assert.Equal(9UL, _shard.Revisions.Take());
    }

    [Theory]
    [InlineData(0)]
    [InlineData(1 << 20)]
    public void Versions_are_found_alike_with_and_without_a_cache(long cacheBytes)
    {
        using VersionStore versions = new(_shard, cacheBytes, shortcutKeys: 1);
        KeyVersion first = default(KeyVersion).Next(1, 0, 0, 0),
            second = first.Next(4, 0, 0, 0);
        versions.Write("a"u8, default, first, "one"u8, 0);
        versions.Write("a"u8, first, second, "two"u8, 0);
        Assert.Equal(Bytes("two"), versions.Read("a"u8, 0, out _));
        _shard.Write();
        (first, second) = (first with { ValueBytes = 3 }, second with { ValueBytes = 3 });
        Assert.Equal((second, first, default(KeyVersion)), (versions.Find("a"u8), versions.Find("a"u8, 3), versions.Find("b"u8)));
        Assert.Equal(Bytes("one"), versions.PastValue("a"u8, 1));
    }

    [Fact]
    public void A_cached_value_follows_the_writes_of_its_key()
    {
        NewestVersions cache = new(Contracts.Limits.Mebi);
        cache.RefreshValue("a"u8, 1, "never read"u8);
        Assert.Null(cache.ValueAt("a"u8, 1));
        cache.KeepValue("a"u8, 1, "read"u8);
        cache.RefreshValue("a"u8, 2, "written"u8);
        Assert.Equal(Bytes("written"), cache.ValueAt("a"u8, 2));
        cache.RefreshValue("a"u8, 3, new byte[3_000]);
        Assert.Null(cache.ValueAt("a"u8, 3));
    }

    [Fact]
    public void Lists_and_reads_of_the_past_see_rows_that_were_held()
    {
        KeyReader reader = new(_shard, Versions);
        Put("a");
        Assert.Equal(1UL, reader.List(new KvListRequest(HashRange.Full, default, default, 0, 10, 100))!.Count);
        Put("a");
        Put("a");
        Assert.Equal((2UL, 3UL), (reader.Get("a"u8, 2).Version, reader.Get("a"u8, 0).Version));
    }

    [Fact]
    public void A_key_has_one_ttl_deadline_which_is_that_of_its_newest_version()
    {
        KeyVersion first = default(KeyVersion).Next(1, 0, ttlMillis: 10, 0);
        Ttls.Replace("a"u8, default, first);
        Ttls.Replace("a"u8, first, first.Next(2, 0, ttlMillis: 50, 0));
        _shard.Write();
        Ttls.Deadlines.FindNext();
        Assert.Equal(50UL, Ttls.Deadlines.NextMillis);
        NextEntry(stamp: 50);
        Assert.Equal(2UL, RowLayout.TtlRevisionOf(Assert.Single(Ttls.Deadlines.Passed()).Key));
    }

    [Fact]
    public void A_lease_counts_the_keys_that_are_attached_to_it()
    {
        Assert.Null(Leases.Grant(LeaseName.Of(5), 1_000));
        Assert.Same(ErrorCode.LeaseExists, Leases.Grant(LeaseName.Of(5), 1_000)?.Error);
        Leases.Reattach("a"u8, 0, 5);
        Leases.Reattach("b"u8, 0, 5);
        Assert.Same(ErrorCode.LeaseFull, Leases.RefusalOfPut("c"u8, 5)?.Error);
        Leases.Reattach("a"u8, 5, 0);
        Assert.Null(Leases.RefusalOfPut("c"u8, 5));
        _shard.Write();
        Assert.Equal(Bytes("b"), Assert.Single(Leases.Remove(5)));
    }

    [Fact]
    public void A_version_takes_its_ttl_and_lease_rows_along()
    {
        Leases.Grant(LeaseName.Of(5), 1_000);
        Writer.Apply(PutOf("a") with { TtlMillis = 10 }, null);
        Assert.Equal((1, 0), (Count(RowLayout.TtlDeadlineTag), Count(RowLayout.AttachmentTag)));
        Writer.Apply(PutOf("a") with { Lease = 5 }, null);
        Assert.Same(ErrorCode.Fenced, Writer.Apply(PutOf("a"), new Fence(Bytes("a"), Token: 2)).Error);
        Assert.Equal((0, 1), (Count(RowLayout.TtlDeadlineTag), Count(RowLayout.AttachmentTag)));
        Writer.EndLease(5);
        Assert.Equal((0, KeyVersion.Deleted(3)), (Count(RowLayout.AttachmentTag), Versions.Find("a"u8)));
    }

    [Theory]
    [InlineData(0)]
    [InlineData(5)]
    public void A_repeated_write_is_replayed_and_after_its_window_refused(byte level)
    {
        _shard.Meta.FeatureLevel = level;
        IdempotencyTable table = new(_shard, cacheBytes: 1);
        KvRequest put = PutOf("a") with { IdempotencyKey = Uuid7(1) };
        WriteName name = table.NameOf(put.Key, level, put, 0, fingerprint: 1);
        Assert.Null(table.Admit(name));
        table.Record(name, _entry, new KvApplied(null, 7, 0, 7, 1, false, default));
        Assert.Equal(new KvApplied(null, 7, 0, 7, 1, false, default, _entry.Index, _entry.Term), table.Admit(name)?.ToWrite(default));
        Assert.Same(ErrorCode.IdempotencyKeyReused, table.Admit(name with { Fingerprint = 2 })?.Refusal?.Error);

        _shard.Write();
        NextEntry(stamp: 2 * (ulong)_shard.Limits.IdempotencyWindowMillis);
        table.Expire(passedMillis: ulong.MaxValue, KvRequest.BaseExpiryRows);
        _shard.Write();
        Assert.Same(ErrorCode.IdempotencyWindowPassed, table.Admit(name)?.Refusal?.Error);
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void A_transaction_can_be_judged_in_one_entry_and_written_in_a_later_one_at_a_given_revision(bool isEtcd)
    {
        KvTxn txn = new([new KvCompare(Bytes("a"), KvTarget.Version, KvRelation.Equal, 0)], [PutOf("b"), PutOf("c")], []);
        TxnRequest etcd = new() { Compare = { new Compare { Key = Etcd.Text("a") } }, Success = { Etcd.Put("b"), Etcd.Put("c") } };
        List<bool> path = Planner().Judge();
        Put("a");
        Assert.Equal((true, false), (Assert.Single(path), Assert.Single(Planner().Judge())));

        NextEntry(floor: 40);
        var (meta, rows) = (_shard.Meta, _shard.Rows.Count);
        TxnPlanner planner = Planner();
        planner.Plan(path, revision: 40);
        Assert.Equal((meta, rows), (_shard.Meta, _shard.Rows.Count));
        Assert.Equal(40UL, _shard.Revisions.Take());
        Transactions.Write(planner.Writes);
        Assert.Equal((40UL, 40UL), (Versions.Find("b"u8).Revision, Versions.Find("c"u8).Revision));

        TxnPlanner Planner() =>
            isEtcd ? new EtcdPlanner(_shard, Versions, Leases, etcd, false) : new KvTxnPlanner(_shard, Versions, Leases, txn);
    }

    [Fact]
    public void A_transaction_that_is_refused_at_its_last_write_writes_nothing()
    {
        Leases.Grant(LeaseName.Of(5), 1_000);
        TxnRequest txn = new() { Success = { Etcd.Put("a", lease: 5), Etcd.Put("b", lease: 5), Etcd.Put("c", lease: 5) } };
        Assert.Same(ErrorCode.LeaseFull, Transactions.Apply(txn, null, wantsResult: true).Error);
        Assert.Equal((0, 0UL), (Count(RowLayout.VersionTag), _shard.Meta.Revision));
    }

    [Fact]
    public void The_sweep_follows_the_compaction_and_a_reader_of_swept_changes_is_told_so()
    {
        HistorySweep history = new(_shard, Versions);
        ChangeReader changes = new(_shard, Versions);
        ChangesRequest all = new(HashRange.Full, EtcdRange.OfPrefix(default), 1, 1_000);
        for (int i = 0; i < 3; i++)
            Put("a");
        Assert.Same(ErrorCode.BadRevision, history.CompactTo(4)?.Error);
        Assert.Null(history.CompactTo(3));
        Assert.Equal(3, changes.Read(all).Events.Count);

        NextEntry(stamp: history.NextMillis!.Value);
        history.Step(KvRequest.BaseExpiryRows);
        Assert.Equal((3UL, 1), (_shard.Meta.SweptRevision, Count(RowLayout.VersionTag)));
        Assert.Equal(0UL, changes.Read(all).Next);
    }

    [Fact]
    public void The_purge_deletes_exactly_the_keys_of_the_other_half()
    {
        SplitPurge purge = new(_shard, Versions);
        for (int i = 0; i < 20; i++)
            Put($"k{i}");
        purge.Split(new ShardSplit(_shard.Meta.Epoch, Entries.Half.End, new GroupId(2)));
        _shard.Write();
        purge.Step(KvRequest.BaseExpiryRows);
        int own = Enumerable.Range(0, 20).Count(i => Entries.Half.Contains(KeyHash.Of(Bytes($"k{i}"))));
        Assert.InRange(own, 1, 19);
        Assert.Equal((own, null), (Count(RowLayout.VersionTag), purge.NextMillis));
        Assert.Equal(
            (ulong)own,
            new KeyReader(_shard, Versions).List(new KvListRequest(Entries.Half, default, default, 0, 20, 1_000))!.Count
        );
    }

    [Fact, Trait("Stage", "long")]
    public void A_long_purge_pauses_between_its_steps_only_while_the_shard_is_written()
    {
        SplitPurge purge = new(_shard, Versions);
        for (int i = 0; i < 45_000; i++)
            Put($"k{i}");
        purge.Split(new ShardSplit(_shard.Meta.Epoch, Entries.Half.End, new GroupId(2)));
        _shard.Write();
        for (int step = 0; step < 31; step++)
            Assert.Equal(100UL, PauseAfterStep(afterMillis: 100));
        Assert.Equal([0UL, 0UL, 40UL], [PauseAfterStep(4), PauseAfterStep(4), PauseAfterStep(4)]);
        Assert.Equal([0UL, 0UL, 0UL], [PauseAfterStep(1_000), PauseAfterStep(4), PauseAfterStep(4)]);
        _shard.Bursts.OnWritten(bytes: 1);
        Assert.Equal([0UL, 0UL, 40UL], [PauseAfterStep(4), PauseAfterStep(4), PauseAfterStep(4)]);

        // Writes that could outrun the purge end its pause.
        for (int i = 0; i < 500; i++)
            _shard.Bursts.OnWritten(bytes: 1);
        Assert.Equal(_shard.Meta.ShardTimeMillis, purge.NextMillis);

        ulong PauseAfterStep(ulong afterMillis)
        {
            _shard.Meta.ShardTimeMillis += afterMillis;
            purge.Step(KvRequest.BaseExpiryRows);
            return purge.NextMillis!.Value - _shard.Meta.ShardTimeMillis;
        }
    }

    [Fact]
    public void Each_check_names_a_row_of_its_kind_that_points_to_nothing()
    {
        CheckedShard shard = new(_store, _shard.Meta, static problem => Assert.Fail(problem.What));
        byte[] deadline = RowLayout.TtlDeadlineKey(new(), "a"u8, new KeyVersion(3, false, 3, 1, 10)).ToArray();
        Assert.Equal("a ttl deadline without its version 3", new VersionCheck(shard).OfTtlDeadline(deadline));
        Assert.Equal(
            "an attachment without its lease",
            new LeaseCheck(shard).OfAttachment(RowLayout.AttachmentKey(new(), 5, "a"u8).ToArray())
        );
        byte[] old = RowLayout.DedupDeadlineKey(new(), 10, RowLayout.DedupKey(new(), "a"u8, "id"u8, 0)).ToArray();
        Assert.Equal("an idempotency deadline without its record", new RecordCheck(shard).OfDedupDeadline(old));
    }

    [Theory]
    [InlineData(1UL, 40UL, null)]
    [InlineData(2UL, 40UL, 30UL)]
    [InlineData(1UL, 0UL, 30UL)]
    public void Only_a_transactions_read_of_its_results_passes_its_undecided_part(ulong reader, ulong keptRevision, ulong? waitsFor)
    {
        Parts parts = new(_shard, Leases);
        KvRequest txn = new(KvOperation.Txn, default, new KvTxn([], [PutOf("a")], []).Encode());
        TxnPart part = new(new TxnId(50, 1, 1, 0), 1, txn.Encode());
        parts.Add(new PreparedPart(30, part, parts.LocksOf(ParsedWrite.Of(part))), part.As(KvOperation.Prepare).Value.Span);
        TxnPart read = part with { Id = new TxnId(50, 1, reader, 0), KeptRevision = keptRevision };
        Assert.Equal(waitsFor, parts.FirstInTheWayOf(read.As(KvOperation.Evaluate)));
    }

    private static KvRequest PutOf(string key) => new(KvOperation.Put, Bytes(key), Bytes("value"));

    private void Put(string key)
    {
        NextEntry();
        Assert.Null(Writer.Apply(PutOf(key), null).Error);
    }

    /// <summary>Only the first entry raises the feature level, so a test may lower it again.</summary>
    private void NextEntry(ulong stamp = 0, ulong floor = 0)
    {
        byte level = _entry.Index == LogIndex.Zero ? Releases.Newest.Level : Releases.First.Level;
        _shard.BeginEntry(_entry = new Entry(_shard.Meta.Applied.Next, new Term(6), EntryKind.Command, level, stamp, floor, default));
    }

    private int Count(byte tag)
    {
        _shard.Write();
        return Shard.RowsOf(_store).Count(row => row.Key[0] == tag);
    }
}
