using RaftKv.Contracts;
using RaftKv.MultiRaft.Ports;
using RaftKv.Raft;

namespace RaftKv.Kv;

/// <content>
/// Splits. The child begins as a copy of the whole store, and both apply the split's entry, each keeping its half. So log index, revision,
/// shard time, history, deadlines and idempotency records go on in both. Rows of the other half are not served from then on. Entries
/// purge their version rows step by step; their other rows go when they expire or their history does.
/// </content>
public sealed partial class KvStateMachine
{
    /// <summary>What one step of a purge or of a count reads at most. Requests wait meanwhile.</summary>
    private const int MaxWalkRows = 1_000;

    private const int MaxWalkBytes = Limits.Mebi;
    private const ulong PurgePauseMillis = 100;

    /// <summary>The version row at which the purge goes on; null when there is none under way.</summary>
    private byte[]? _purgeFrom;
    private ulong _purgedAtMillis;

    private ulong _committedBytes;

    private delegate void RowVisitor(ReadOnlySpan<byte> key, IOrderedCursor row);

    /// <summary><see cref="ShardMeta.WrittenBytes"/> as of the last batch, from any thread.</summary>
    public ulong CommittedBytes => Volatile.Read(ref _committedBytes);

    private ulong? NextPurgeMillis => _purgeFrom is null ? null : _purgedAtMillis + PurgePauseMillis;

    /// <inheritdoc/>
    public GroupId? ChildOf(in Entry next) => ShardSplit.In(next) is { } split && IsDue(split) ? split.Child : null;

    /// <summary>From any thread: the node has more or fewer shards now, which share its memory.</summary>
    public void ResizeVersionCache(long bytes)
    {
        _newest.Resize(bytes);
        _runs.Resize(bytes);
        _ageIndexes.Resize(bytes);
        _recent.Resize(FilterWordsFor(bytes));
    }

    /// <summary>Counts the next rows. On the APPLY thread, between batches.</summary>
    public void CountOn(LiveBytesCount count)
    {
        WriteHeld();
        count.Next = WalkVersions(count.Next!, isEntry: false, (key, row) =>
        {
            if (!count.TryBeginKey(key) || RowLayout.ReadVersion(0, row.Value).IsDelete) return;
            count.Add(KeyHash.Of(key), key.Length + RowLayout.ValueBytesOf(row.Value));
        });
    }

    /// <summary>From any thread. Rows that are still held are not in it.</summary>
    internal ICheckpoint FlushAndCheckpoint()
    {
        _store.Flush();
        return _store.CreateCheckpoint();
    }

    /// <summary>Turns a copy of the parent's store into the child's, durably.</summary>
    internal void BecomeChild(KvStateMachine parent, in Entry split)
    {
        _parent = parent;
        if (Applied.Next != split.Index) throw new StoreFailedException($"{_group}: its parent is at {Applied}, the split at {split.Index}");
        Begin();
        Apply(split, wantsResult: false);
        Commit();
        Flush();
    }

    private bool IsDue(in ShardSplit split) =>
#if MUTANTS
        Mutants.On(Mutant.SplitAppliedAtAnyEpoch) ||
#endif
        split.Epoch == _meta.Epoch;

    private bool Owns(ReadOnlySpan<byte> key) => _meta.Range.IsFull || _meta.Range.Contains(KeyHash.Of(key));

    private void ApplySplit(in ShardSplit split)
    {
        if (!IsDue(split)) return;
        Invariant.Holds(split.At != _meta.Range.Start && _meta.Range.Contains(split.At), $"{_group}: a cut at {split.At:x16} of {_meta.Range}");
        _meta = _meta with
        {
            Range = _group == split.Child ? new HashRange(split.At, _meta.Range.End) : new HashRange(_meta.Range.Start, split.At),
            Epoch = _meta.Epoch with { Version = _meta.Epoch.Version + 1 },
        };
#if MUTANTS
        if (Mutants.On(Mutant.ChildCountsRevisionsAnew) && _group == split.Child) _meta = _meta with { Revision = _meta.CompactRevision };
#endif
        _ageIndexes.Clear();
        SetPurge([RowLayout.VersionTag]);
    }

    /// <summary>The store holds everything written before this entry.</summary>
    private void Purge()
    {
        if (_purgeFrom is null || MustPause) return;
        SetPurge(WalkVersions(_purgeFrom, isEntry: true, (key, row) =>
        {
            _work.OnRead(row.Key.Length + row.Value.Length);
#if MUTANTS
            if (Mutants.On(Mutant.PurgeTakesOwnKeys)) _batch.Delete(row.Key);
#endif
            if (Owns(key)) return;
            _batch.Delete(row.Key);
            // The sweep takes the versions of a longer run as it passes them, and the change that it stands at, where a watch may begin.
            if (RowLayout.ReadVersion(row.Key, row.Value) is not { IsInRun: true, Revision: var last } run) return;
            if (last < _meta.SweptRevision || (last > _meta.SweptRevision && last == run.RunStart)) _batch.Delete(KeyOfChange(last));
        }));
    }

    private void SetPurge(byte[]? from)
    {
        (_purgeFrom, _purgedAtMillis) = (from, _meta.ShardTimeMillis);
        if (from is null) _batch.Delete(RowLayout.PurgeKey);
        else _batch.Put(RowLayout.PurgeKey, from);
    }

    /// <summary>Visits some version rows in order. Returns the row to go on with; null behind the last.</summary>
    /// <param name="isEntry">It is the work of the entry that is being applied.</param>
    private byte[]? WalkVersions(byte[] from, bool isEntry, RowVisitor visit)
    {
        using IOrderedCursor cursor = OpenVersions();
        cursor.Seek(from);
        for (int rows = 0, bytes = 0; cursor.IsValid; rows++, cursor.Next())
        {
            if (rows == MaxWalkRows || bytes >= MaxWalkBytes || (isEntry && MustPause)) return cursor.Key.ToArray();
            bytes += cursor.Value.Length;
            _key.Clear();
            RowLayout.WriteKeyOf(_key, cursor.Key);
            visit(_key.Written, cursor);
        }

        return null;
    }
}
