using System.Buffers.Binary;
using RaftKv.Contracts;
using RaftKv.MultiRaft.Ports;
using RaftKv.MultiRaft.Wire;
using RaftKv.Raft;

namespace RaftKv.Kv;

/// <summary>A row, or with no key the store as a whole, that is not as it must be.</summary>
public sealed record StoreProblem(byte[]? Key, string What);

/// <summary>What a store says of itself, without its rows.</summary>
/// <param name="Flushed">The applied index that a crash would leave; of a stopped node the same as <c>Meta.Applied</c>.</param>
public sealed record ShardSummary(ShardMeta Meta, LogIndex Flushed, Configuration Configuration);

/// <summary>
/// Checks a store that nobody writes against itself and against what the raft log says of it: every row, each by what its kind promises.
/// </summary>
/// <remarks>Reads every row once, and those that others point to, or that must point to others, once more. Errors of the engine come
/// through as <see cref="StoreFailedException"/>.</remarks>
public sealed partial class ShardCheck
{
    private readonly IOrderedStore _store;
    private readonly RecoveredGroup _group;
    private readonly Action<StoreProblem> _report;
    private readonly ByteWriter _key = new();
    private readonly WriteRecords _records;
    private ShardMeta _meta;
    private byte[]? _purgeFrom;
    private ulong _oldRecords;
    private ulong _newRecords;
    private IdempotencyTally _long;
    private IdempotencyTally _short;
    private byte[] _lastPrefix = [];
    private byte[] _sweptPrefix = [];

    /// <summary>
    /// Versions behind what history is swept up to, each of which must have its change, and changes that have their version.
    /// </summary>
    private long _versionsToFind;
    private long _changesFound;

    private ShardCheck(IOrderedStore store, RecoveredGroup group, Action<StoreProblem> report)
    {
        _store = store;
        _group = group;
        _report = report;
        _records = new WriteRecords(store, new WriteBatch());
    }

    public static ShardSummary Summarise(IOrderedStore store, GroupId group) =>
        new(ShardMeta.ReadFrom(store, group), ShardMeta.ReadFlushed(store, group).Applied, KvStateMachine.ReadConfiguration(store, group));

    /// <summary>
    /// Returns how many rows there are. A store whose own description cannot be read has none that could be judged:
    /// <see cref="StoreFailedException"/>.
    /// </summary>
    public static long Run(IOrderedStore store, RecoveredGroup group, Action<StoreProblem> report) => new ShardCheck(store, group, report).Run();

    /// <summary>Only the comparison with the raft log, for a store that holds no keys: shard 0's.</summary>
    public static void AgainstLog(IOrderedStore store, IStateMachine machine, RecoveredGroup group, Action<StoreProblem> report)
    {
        var (version, confVersion) = machine.EpochNumbers;
        new ShardCheck(store, group, report).CheckAgainstLog(machine.Applied, machine.AppliedTerm, new ShardEpoch(version, confVersion));
    }

    private long Run()
    {
        ShardSummary summary = Summarise(_store, _group.Group);
        _meta = summary.Meta;
        _purgeFrom = _store.Get(RowLayout.PurgeKey);
        CheckAgainstLog(_meta.Applied, _meta.AppliedTerm, _meta.Epoch);
        long rows = 0;
        using (IOrderedCursor cursor = _store.OpenCursor())
        {
            for (cursor.Seek([]); cursor.IsValid; cursor.Next(), rows++)
            {
                byte[] key = cursor.Key.ToArray();
                byte[] value = cursor.Value.ToArray();
                if (ComplaintAbout(key, value) is { } complaint) _report(new StoreProblem(key, complaint));
            }
        }

        if (_changesFound != _versionsToFind) NameVersionsWithoutChange();
        if (_inChanges > _inRuns) Report($"its changes hold {_inChanges} versions, but its runs lead to {_inRuns}");
        CheckTallies();
        return rows;
    }

    private void CheckTallies()
    {
        ulong found = _long.Records + _short.Records;
        if (_oldRecords + _newRecords != found) Report($"it holds {_oldRecords + _newRecords} idempotency records, but deadlines for {found}");
        if (_meta.FeatureLevel > 0 && _oldRecords != _meta.OldRecords) Report($"it holds {_oldRecords} idempotency records of feature level 0, its meta row says {_meta.OldRecords}");
        Check(_long, _meta.LongWindows, "");
        Check(_short, _meta.ShortWindows, " of short windows");

        void Check(IdempotencyTally tally, IdempotencyTally said, string which)
        {
            if (tally.Records != said.Records || tally.Bytes != said.Bytes)
                Report($"it holds {tally.Records} idempotency records{which} of {tally.Bytes} bytes, its meta row says {said.Records} of {said.Bytes}");
        }
    }

    /// <summary>A store may lag behind the log, and is then brought up by it; never the other way round.</summary>
    private void CheckAgainstLog(LogIndex applied, Term appliedTerm, ShardEpoch epoch)
    {
        CommitPoint point = _group.CommitPoint;
        if (applied < point.Index)
            Report($"it has applied {applied}, the raft log begins behind {point.Index}: it is not the one the log knows");
        if (applied > _group.LastIndex) Report($"it has applied {applied}, the raft log ends at {_group.LastIndex}: synced log was lost");
        if (TermAt(applied) is { } term && term != appliedTerm)
            Report($"it has applied {applied}/{appliedTerm}, the raft log holds {applied}/{term}");
        if (_group.TermRuns.Count > 0 && _group.HardState.Term < _group.TermRuns[^1].Term) Report($"the raft log's hard state is of {_group.HardState.Term}, its last entry of {_group.TermRuns[^1].Term}: synced log was lost");
        if (_group.HardState.Commit > _group.LastIndex) Report($"the raft log's hard state has committed {_group.HardState.Commit}, the log ends at {_group.LastIndex}: synced log was lost");
        if (epoch.Version < point.EpochVersion)
            Report($"its epoch is {epoch}, the raft log's {point.EpochVersion}.{point.EpochConfVersion}");
    }

    private Term? TermAt(LogIndex index)
    {
        if (index == _group.CommitPoint.Index) return _group.CommitPoint.Term;
        if (index < _group.CommitPoint.Index || index > _group.LastIndex) return null;
        return _group.TermRuns.Last(run => run.First <= index).Term;
    }

    private void Report(string what) => _report(new StoreProblem(null, what));

    private string? ComplaintAbout(byte[] key, byte[] value) => key[0] switch
    {
        RowLayout.MetaTag when key.Length == 1 => null,
        RowLayout.ConfigurationTag when key.Length == 1 => null,
        RowLayout.HistoryTag when key.Length == 1 => History.ComplaintAbout(value, _meta),
        RowLayout.PurgeTag when key.Length == 1 => OfPurge(value),
        RowLayout.VersionTag => OfVersion(key, value),
        RowLayout.ChangeTag => OfChange(new ChangeRow(key, value)),
        RowLayout.DedupTag => OfDedup(key, value),
        RowLayout.DedupDeadlineTag => OfDedupDeadline(key),
        RowLayout.TtlDeadlineTag => OfTtlDeadline(key),
        RowLayout.OpenDeadlineTag when key.Length == 1 => OfOpenDeadline(value),
        RowLayout.RecordTag => OfRecord(key, value),
        RowLayout.RecordDeadlineTag => OfRecordDeadline(key, value),
        RowLayout.LeasePauseTag when key.Length == 1 => value.Length == LeaseTable.PauseRowBytes ? null : "a lease pause that does not parse",
        RowLayout.LeaseTag => OfLease(key, value),
        RowLayout.AttachmentTag => OfAttachment(key),
        _ => "a row of no kind that this build knows",
    };

    private string? OfPurge(byte[] value) =>
        !HasSplit ? "a purge row in a shard that has never split"
        : value is [RowLayout.VersionTag, ..] ? null : "a purge row that does not parse";

    private string? OfVersion(byte[] key, byte[] value)
    {
        _key.Clear();
        if (!RowLayout.TryReadEscaped(key.AsSpan(1), _key, out int length) || key.Length != 1 + length + 8) return "a version whose key does not parse";
        if (!RowLayout.IsVersionValue(value)) return "a version whose value does not parse";
        byte[] user = _key.ToArray();
        bool isNewest = !RowLayout.PrefixOf(key).SequenceEqual(_lastPrefix);
        _lastPrefix = RowLayout.PrefixOf(key).ToArray();
        ulong revision = ~BinaryPrimitives.ReadUInt64BigEndian(key.AsSpan(1 + length));
        KeyVersion version = RowLayout.ReadVersion(revision, value);
        if (revision == 0 || version.Revision > _meta.Revision)
            return $"revision {version.Revision}, the shard's newest is {_meta.Revision}";
        if (version.Created > version.Revision) return $"created at {version.Created}, after its revision {version.Revision}";
        if (IsOfOtherHalf(user))
        {
            bool isToBePurged = _purgeFrom is not null && key.AsSpan().SequenceCompareTo(_purgeFrom) >= 0;
            return isToBePurged ? null : $"its key is outside of the shard's range {_meta.Range}, and the purge has passed it";
        }

        if (version.IsInRun && OfRun(user, version, RowLayout.ValueBytesOf(value)) is { } complaint) return complaint;
        if (!version.IsInRun && revision > _meta.SweptRevision) _versionsToFind++;
        if (revision <= _meta.WhollySweptRevision && IsSwept(key, version))
            return $"revision {revision}, which was superseded or a delete, and history is swept up to {_meta.SweptRevision}";
        if (isNewest && version is { IsDelete: false, DeadlineMillis: > 0 } && !HasTtlDeadline(user, version))
            return $"revision {version.Revision} is to expire at {version.DeadlineMillis}, but has no ttl deadline";
        if (isNewest && version.Lease != 0 && !IsAttached(user, version.Lease))
            return $"revision {version.Revision} is not attached to its lease";
        return OfRange(user);
    }

    private bool HasTtlDeadline(byte[] user, in KeyVersion version)
    {
        _key.Clear();
        RowLayout.WriteTtlDeadlineKey(_key, version.DeadlineMillis, version.Revision, user);
        return _store.Get(_key.Written) is not null;
    }

    /// <summary>
    /// One by one, as changes are found by revision only; so this is for stores in which the numbers have shown that some are missing.
    /// </summary>
    private void NameVersionsWithoutChange()
    {
        using IOrderedCursor versions = _store.OpenCursor();
        using IOrderedCursor changes = _store.OpenCursor();
        for (versions.Seek([RowLayout.VersionTag]); versions.IsValid && versions.Key[0] == RowLayout.VersionTag; versions.Next())
        {
            byte[] key = versions.Key.ToArray();
            ByteWriter user = new();
            if (!RowLayout.TryReadEscaped(key.AsSpan(1), user, out int length) || key.Length != 1 + length + 8) continue; // Named before.
            if (IsOfOtherHalf(user.Written) || !RowLayout.IsVersionValue(versions.Value)) continue;
            if (RowLayout.ReadVersion(versions.Key, versions.Value).IsInRun) continue; // OfRun has looked at its changes.
            ulong revision = ~BinaryPrimitives.ReadUInt64BigEndian(key.AsSpan(1 + length));
            if (revision > _meta.SweptRevision && revision <= _meta.Revision && !HasChange(changes, revision, user)) _report(new StoreProblem(key, $"revision {revision} without its change"));
        }
    }

    private static bool HasChange(IOrderedCursor changes, ulong revision, ByteWriter user)
    {
        ByteWriter start = new();
        ChangeRow.WriteStart(start, revision);
        for (changes.Seek(start.Written); changes.IsValid && changes.Key.StartsWith(start.Written); changes.Next())
            if (new ChangeRow(changes.Key, changes.Value) is { Parses: true } change && change.Key.SequenceEqual(user.Written)) return true;
        return false;
    }

    /// <summary>
    /// Rows of a key come newest first: of those up to the swept revision only the first may be there, and only if it is no delete.
    /// </summary>
    private bool IsSwept(byte[] key, in KeyVersion version)
    {
        bool isSecond = RowLayout.PrefixOf(key).SequenceEqual(_sweptPrefix);
        _sweptPrefix = RowLayout.PrefixOf(key).ToArray();
        return isSecond || (version.IsDelete && !MayStayForWatches(version.Revision));
    }

    private bool MayStayForWatches(ulong revision) => _meta.FeatureLevel > 0 && revision == _meta.SweptRevision;

    private string? OfDedup(byte[] key, byte[] value)
    {
        _oldRecords++;
        _long = _long with { Records = _long.Records + 1, Bytes = _long.Bytes + (ulong)(key.Length + value.Length) };
        _key.Clear();
        if (!RowLayout.TryReadEscaped(key.AsSpan(1), _key, out int length) || 1 + length >= key.Length || key.Length != 1 + length + 1 + key[1 + length] + 4) return "an idempotency record whose key does not parse";
        if (ReadDedup(value) is not { } record) return "an idempotency record that does not parse";
        if (record.Index > _meta.Applied) return $"an idempotency record of entry {record.Index}, but only {_meta.Applied} are applied";
        string? complaint = OfRange(_key.Written);
        _key.Clear();
        RowLayout.WriteDedupDeadlineKey(_key, record.DeadlineMillis, key);
        return complaint ?? (_store.Get(_key.Written) is null ? "an idempotency record without its deadline" : null);
    }

    private string? OfDedupDeadline(byte[] key)
    {
        if (RowLayout.DeadlineOf(key, RowLayout.DedupDeadlineTag) is not { } deadline) return "an idempotency deadline whose key does not parse";
        if (_store.Get(RowLayout.DedupKeyOf(key)) is not { } value) return "an idempotency deadline without its record";
        return ReadDedup(value) is { } record && record.DeadlineMillis != deadline ? $"an idempotency deadline at {deadline}, its record says {record.DeadlineMillis}" : null;
    }

    private string? OfRecord(byte[] key, byte[] value)
    {
        bool hasId = key.Length == 1 + WriteId.Bytes;
        ByteReader id = new(key.AsMemory(1));
        List<byte[]>? records = hasId && WriteRecords.IsPack(WriteId.Read(ref id)) ? WriteRecords.Unpack(value) : [value];
        _newRecords += (ulong)(records?.Count ?? 0);
        if (!hasId) return "an idempotency record whose key does not parse";
        return records is null ? "a pack of idempotency records that does not parse" : records.Select(OfRecord).FirstOrDefault(IsComplaint);

        static bool IsComplaint(string? complaint) => complaint is not null;
    }

    private string? OfRecord(byte[] value)
    {
        try
        {
            WriteRecord record = WriteRecord.Read(value);
            if (record.IsTxn) record.ReplayTxn(_meta.Epoch);
            else record.ReplayWrite(_meta.Epoch);
            if (record.Index > _meta.Applied) return $"an idempotency record of entry {record.Index}, but only {_meta.Applied} are applied";
        }
        catch (MalformedException)
        {
            return "an idempotency record that does not parse";
        }

        return null;
    }

    private string? OfOpenDeadline(byte[] value) =>
        value is [RowLayout.RecordDeadlineTag, ..] && _store.Get(value) is not null ? null : "an open idempotency deadline that is not there";

    /// <summary>That every record has a deadline is seen by their numbers: <see cref="CheckTallies"/>.</summary>
    private string? OfRecordDeadline(byte[] key, byte[] value)
    {
        if (key.Length != RowLayout.DeadlineBytes + WriteId.Bytes) return "an idempotency deadline whose key does not parse";
        try
        {
            return ExpiringRecord.AllOf(key, value).ConvertAll(OfExpiring).Find(complaint => complaint is not null);
        }
        catch (MalformedException)
        {
            return "an idempotency deadline that does not parse";
        }
    }

    private string? OfExpiring(ExpiringRecord expiring)
    {
        ref IdempotencyTally tally = ref expiring.IsShort ? ref _short : ref _long;
        tally = tally with { Records = tally.Records + 1, Bytes = tally.Bytes + expiring.Bytes };
        if (_records.Find(expiring.Id) is not { } record) return "an idempotency deadline without its record";
        ulong bytes = 1 + WriteId.Bytes + (ulong)record.Length;
        return bytes != expiring.Bytes ? $"an idempotency deadline of a record of {expiring.Bytes} bytes, which has {bytes}" : null;
    }

    private string? OfTtlDeadline(byte[] key)
    {
        if (key.Length <= 17 || RowLayout.DeadlineOf(key, RowLayout.TtlDeadlineTag) is not { } deadline) return "a ttl deadline whose key does not parse";
        ulong revision = RowLayout.TtlRevisionOf(key);
        ReadOnlySpan<byte> user = RowLayout.TtlKeyOf(key);
        if (IsOfOtherHalf(user)) return null;
        if ((InChange(user, revision, out _, out _) ?? Alone(user, revision)) is not { DeadlineMillis: var said })
            return $"a ttl deadline without its version {revision}";
        return said != deadline ? $"a ttl deadline at {deadline}, its version says {said}" : OfRange(user);
    }

    private bool HasSplit => _meta.Epoch.Version > ShardEpoch.Initial.Version;

    /// <summary>A split has left this key's rows behind. Its versions may be purged while its other rows still point to them.</summary>
    private bool IsOfOtherHalf(ReadOnlySpan<byte> key) => HasSplit && !_meta.Range.Contains(KeyHash.Of(key));

    private string? OfRange(ReadOnlySpan<byte> key) =>
        KeyHash.Of(key) is var hash && (HasSplit || _meta.Range.Contains(hash))
            ? null : $"its key's hash {hash:x16} is outside of the shard's range {_meta.Range}";

    private static byte[] VersionKey(ReadOnlySpan<byte> key, ulong revision)
    {
        ByteWriter row = new();
        RowLayout.WriteKeyPrefix(row, key);
        RowLayout.WriteRevisionDescending(row, revision);
        return row.ToArray();
    }

    /// <summary>Null when neither a write's nor a transaction's result can be read from it.</summary>
    private DedupRecord? ReadDedup(byte[] value)
    {
        try
        {
            DedupRecord record = DedupRecord.Read(value);
            return IsWhole(record, () => KvApplied.Replay(record, _meta.Epoch)) || IsWhole(record, () => KvTxnApplied.Replay(record, _meta.Epoch)) ? record : null;
        }
        catch (MalformedException)
        {
            return null;
        }
    }

    /// <summary>Reads as such a result, and written again it is the same.</summary>
    private static bool IsWhole(DedupRecord record, Func<IRecordedResult> read)
    {
        try
        {
            ByteWriter again = new();
            read().Write(again);
            return again.Written.SequenceEqual(record.Result.Span);
        }
        catch (MalformedException)
        {
            return false;
        }
    }
}
