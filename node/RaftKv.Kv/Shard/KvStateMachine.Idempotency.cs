using RaftKv.Contracts;
using RaftKv.MultiRaft.Ports;
using RaftKv.Raft;

namespace RaftKv.Kv;

/// <content>
/// Writes with an idempotency key: applied once, and answered with their first result when they come again. Records of feature level 0
/// stand in KvStateMachine.OldIdempotency.cs.
/// </content>
/// <remarks>
/// A record is kept for the window that its request asks for, and then deleted. A repetition that comes even later must not be applied. So
/// the time in the key of each record that expires raises a floor, and a key at or below the floor that has no record is refused.
/// <para>
/// No client may lock out others by that. A key is held against the floor of its own kind of window, short or long. Records of a kind stay
/// for a least time, whatever their request asks for, and longer if their key's time was ahead of the leader's clock. So a floor is always
/// that much older than now, and a new write with a right clock is above it. Each kind also has its own bounds of number and size.
/// </para>
/// </remarks>
public sealed partial class KvStateMachine
{
    /// <summary>A record with so many before it in its deadline row may be packed: its shard is busy in that millisecond.</summary>
    private const int PackedFrom = 2;

    private readonly DeadlineRows _recordDeadlines = new(RowLayout.RecordDeadlineTag);
    private readonly WriteRecords _records;
    private readonly RecentWrites _recent;
    private readonly OpenDeadlineRow _openDeadline;

    /// <summary>Applies a write, unless its idempotency key says that it was applied or refused before.</summary>
    private KvApplied ApplyOnce(in Entry entry, in KvRequest request, in WriteName name, Fence? fence)
    {
        // The sender only guessed which shard owns the key. Here, at this index, it is decided.
        bool isOwn = Owns(request.Key.Span);
#if MUTANTS
        isOwn |= Mutants.On(Mutant.RangeCheckedOnlyWhenProposed);
#endif
        if (!isOwn) return Refused(ErrorCode.WrongShard);
        if (name.IdempotencyKey.IsEmpty) return ApplyWrite(request, entry.RevisionFloor, fence);

        Recollection recalled = Recall(request.Key.Span, name);
#if MUTANTS
        if (Mutants.On(Mutant.DedupLookupSkipped) && recalled.IsKnown) return ApplyWrite(request, entry.RevisionFloor, fence);
#endif
        if (recalled.First is { } first) return first.ReplayWrite(_meta.Epoch);
        if (recalled.OldFirst is { } oldFirst) return KvApplied.Replay(oldFirst, _meta.Epoch);
        if (recalled.Refusal is { } refusal) return Refused(refusal, recalled.Exceeded);
        if (FullBound(name) is { } full) return Refused(ErrorCode.IdempotencyRecordsFull, full);

        KvApplied result = ApplyWrite(request, entry.RevisionFloor, fence);
        if (result.Error is { } error && error != ErrorCode.PreconditionFailed) return result;
        if (_meta.FeatureLevel == 0)
        {
            WriteOldRecord(request.Key.Span, name, entry, result);
            return result;
        }

        _row.Clear();
        WriteRecord.Write(_row, name.Fingerprint, entry, result);
        Record(recalled.Id, name);
        return result;
    }

    /// <summary>What an idempotency key says of a write: its first result, or why it must not be applied; neither for a new one.</summary>
    private Recollection Recall(ReadOnlySpan<byte> key, in WriteName name)
    {
        WriteId id = WriteId.Of(key, name.IdempotencyKey.Span, name.Item, _row);
        if (_meta.FeatureLevel > 0 && !_recent.IsSurelyNew(id) && FindRecord(id) is { } record)
        {
            if (record.Fingerprint == name.Fingerprint) return new Recollection(id) { First = record };
            return new Recollection(id) { Refusal = ErrorCode.IdempotencyKeyReused };
        }

        if (FindOldRecord(key, name) is { } old) return old;
        if (name.KeyAheadMillis > _limits.MaxIdempotencyKeyAheadMillis)
            return new Recollection(id) { Refusal = ErrorCode.IdempotencyKeyAhead, Exceeded = new LimitExceeded(LimitKind.KeyAheadMillis, _limits.MaxIdempotencyKeyAheadMillis, name.KeyAheadMillis) };

        ulong floor = name.Window == WindowKind.Long || _meta.FeatureLevel == 0 ? _meta.DedupFloorMillis : _meta.ShortWindows.FloorMillis;
#if MUTANTS
        if (Mutants.On(Mutant.DedupFloorIgnored)) floor = 0;
#endif
        bool hasPassed = id.KeyMillis <= floor && IdempotencyKey.TimestampMillis(name.IdempotencyKey.Span) is not null;
        return new Recollection(id) { Refusal = hasPassed ? ErrorCode.IdempotencyWindowPassed : null };
    }

    private static int FilterWordsFor(long versionCacheBytes) => (int)Math.Max(1, versionCacheBytes / 2048);

    /// <summary>
    /// No stored record has a key of a later time. A cursor cannot step back, so this bisects. It begins at the higher floor, above which
    /// the store has no traces of deleted records to walk over.
    /// </summary>
    private ulong LatestStoredKeyMillis()
    {
#if MUTANTS
        if (Mutants.On(Mutant.RecordsBeforeRestartCountAsNew)) return 0;
#endif
        ulong latest = _meta.ShortWindows.FloorMillis;
        if (_meta.ShortWindows.Records + _meta.LongWindows.Records == 0) return latest;
        using IOrderedCursor cursor = _store.OpenCursor([RowLayout.RecordTag + 1]);
        for (ulong step = 1UL << (IdempotencyKey.TimestampBits - 1); step > 0; step >>= 1)
        {
            _key.Clear();
            RowLayout.WriteRecordKey(_key, new WriteId(latest + step, 0));
            cursor.Seek(_key.Written);
            if (cursor.IsValid) latest += step;
        }

        return latest;
    }

    private WriteRecord? FindRecord(in WriteId id) => _records.Find(id) is { } row ? WriteRecord.Read(row) : null;

    /// <summary>The bound that leaves no room for a further record; null while there is some.</summary>
    private LimitExceeded? FullBound(in WriteName name)
    {
        IdempotencyTally tally = name.IsShort && _meta.FeatureLevel > 0 ? _meta.ShortWindows : _meta.LongWindows;
        if (tally.Records >= (ulong)_limits.MaxIdempotencyRecordsPerShard) return new LimitExceeded(LimitKind.IdempotencyRecords, _limits.MaxIdempotencyRecordsPerShard, (long)tally.Records);
        return tally.Bytes >= (ulong)_limits.MaxIdempotencyBytesPerShard ? new LimitExceeded(LimitKind.IdempotencyBytes, _limits.MaxIdempotencyBytesPerShard, (long)tally.Bytes) : null;
    }

    /// <summary>Writes the record that stands in _row, and the deadline at which it goes.</summary>
    private void Record(in WriteId id, in WriteName name)
    {
        _recent.Add(id);
        ExpiringRecord expiring = new(name.IsShort, (ulong)(1 + WriteId.Bytes + _row.Length), id);
        ulong deadline = _meta.ShardTimeMillis + KeptMillis(name) + name.KeyAheadMillis;
        _records.Add(id, _row.Written, mayPack: _openDeadline.Add(deadline, expiring) >= PackedFrom);
        _recordDeadlines.Note(deadline);
        IdempotencyTally tally = name.IsShort ? _meta.ShortWindows : _meta.LongWindows;
        SetTally(name.IsShort, tally with { Records = tally.Records + 1, Bytes = tally.Bytes + expiring.Bytes });
    }

    /// <summary>
    /// A short window is kept as asked for, but at least half of the longest short one. Every other one is kept whole: a client that asks
    /// for less than the whole must not raise the floor for those that rely on it.
    /// </summary>
    private ulong KeptMillis(in WriteName name) =>
        name.IsShort ? (ulong)Math.Max(name.WindowMillis, _limits.ShortIdempotencyWindowMillis / 2) : (ulong)_limits.IdempotencyWindowMillis;

    /// <summary>A deadline row goes whole, so the last one may pass the bound by a few records.</summary>
    private void ExpireRecords()
    {
        int count = 0;
        foreach (var (row, value) in Passed(_recordDeadlines))
        {
            _batch.Delete(row);
            _openDeadline.OnPassed(row);
            List<ExpiringRecord> records = ExpiringRecord.AllOf(row, value);
            for (int place = 0; place < records.Count; place++) ExpireRecord(records[place], place);
            if ((count += records.Count) >= MaxExpiredPerEntry) return;
        }
    }

    private void ExpireRecord(in ExpiringRecord expired, int place)
    {
        _records.Delete(expired.Id, mayBePacked: place >= PackedFrom);
        IdempotencyTally tally = expired.IsShort ? _meta.ShortWindows : _meta.LongWindows;
        SetTally(expired.IsShort, new IdempotencyTally(Math.Max(tally.FloorMillis, expired.Id.KeyMillis), tally.Records - 1, tally.Bytes - expired.Bytes));
    }

    /// <summary>
    /// The floor of long windows raises that of short ones too. So a repetition is refused also if it asks for a shorter window than the
    /// first attempt, or if nobody knows what it asks for.
    /// </summary>
    private void SetTally(bool isShort, in IdempotencyTally tally)
    {
        if (isShort) _meta = _meta with { ShortWindows = tally };
        else if (_meta.FeatureLevel == 0) _meta = _meta with { LongWindows = tally };
        else _meta = _meta with { LongWindows = tally, ShortWindows = _meta.ShortWindows with { FloorMillis = Math.Max(_meta.ShortWindows.FloorMillis, tally.FloorMillis) } };
    }

    private KvApplied Refused(ErrorCode error, LimitExceeded? exceeded = null) => new(error, 0, 0, 0, 0, false, _meta.Epoch, Exceeded: exceeded);

    /// <summary>What a single write or a transaction is known by; default if it has no idempotency key.</summary>
    private WriteName NameOf(in Entry entry, in KvRequest request)
    {
        if (request.IdempotencyKey.IsEmpty) return default;
        if (_meta.FeatureLevel == 0) return NameOf(entry.FeatureLevel, request, 0, XxHash64.Hash(entry.Payload.Span));
        return NameOf(entry.FeatureLevel, request, 0, KvRequest.FingerprintOf(entry.Payload)) with { Request = entry.Payload };
    }

    /// <summary>The same of one whose fingerprint does not depend on its idempotency key.</summary>
    /// <param name="level">The entry's feature level. One of level 0 cannot say what window is asked for.</param>
    private WriteName NameOf(byte level, in KvRequest request, uint item, ulong fingerprint)
    {
        if (request.IdempotencyKey.IsEmpty) return default;
        if (_meta.FeatureLevel == 0) return new WriteName(request.IdempotencyKey, item, fingerprint) { Spelled = request.IdempotencyKey };
        return new WriteName(IdempotencyKey.Unquote(request.IdempotencyKey), item, fingerprint)
        {
            Spelled = request.IdempotencyKey,
            WindowMillis = request.IdempotencyWindowMillis,
            KeyAheadMillis = request.KeyAheadMillis,
            Window = level == 0 ? WindowKind.Unknown : IsShort(request) ? WindowKind.Short : WindowKind.Long,
        };
    }

    private bool IsShort(in KvRequest request) => request.IdempotencyWindowMillis is > 0 and var window && window <= _limits.ShortIdempotencyWindowMillis;

    /// <summary>Against which floor a key is held.</summary>
    private enum WindowKind : byte
    {
        Long,
        Short,

        /// <summary>
        /// The entry is of feature level 0 and cannot say. The higher floor counts, that of short windows; the record is kept as for a long
        /// one.
        /// </summary>
        Unknown,
    }

    /// <summary>By what a repeated write is known on its user key.</summary>
    /// <param name="IdempotencyKey">Unquoted, except at feature level 0.</param>
    /// <param name="Item">The position in a batch, else 0.</param>
    /// <param name="Fingerprint">Of the whole request.</param>
    private readonly record struct WriteName(ReadOnlyMemory<byte> IdempotencyKey, uint Item, ulong Fingerprint)
    {
        /// <summary>The idempotency key as the request has it.</summary>
        public ReadOnlyMemory<byte> Spelled { get; init; }

        /// <summary>The encoded request, if its fingerprint at feature level 0 depended on how the idempotency key is spelled.</summary>
        public ReadOnlyMemory<byte> Request { get; init; }

        public uint WindowMillis { get; init; }

        public uint KeyAheadMillis { get; init; }

        public WindowKind Window { get; init; }

        public bool IsShort => Window == WindowKind.Short;
    }

    /// <summary>What is known of a write; with neither a first result nor a refusal it is new.</summary>
    private readonly record struct Recollection(WriteId Id)
    {
        public WriteRecord? First { get; init; }

        /// <summary>The same from a record of feature level 0.</summary>
        public DedupRecord? OldFirst { get; init; }

        public ErrorCode? Refusal { get; init; }

        public LimitExceeded? Exceeded { get; init; }

        public bool IsKnown => First is not null || OldFirst is not null;
    }
}
