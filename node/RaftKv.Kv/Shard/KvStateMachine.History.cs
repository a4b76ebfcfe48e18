using RaftKv.Contracts;
using RaftKv.MultiRaft.Ports;
#if MUTANTS
using RaftKv.Raft;
#endif

namespace RaftKv.Kv;

/// <content>
/// The history that is kept. An entry of the log says, by its stamp, up to which revision superseded versions are given up: from then on
/// reads below that revision are refused. Their rows are swept away in steps, by entries too, so that no entry takes long.
/// </content>
public sealed partial class KvStateMachine
{
    /// <summary>Rows of the change index that one entry sweeps at most, but whole revisions.</summary>
    private const int MaxSweptPerEntry = 1_000;

    /// <summary>The same for the values in them. A leader takes no more than this in one round, so the sweep can keep up.</summary>
    private const int MaxSweptBytesPerEntry = 16 * Limits.Mebi;

    private readonly History _history;
    private readonly SweepPace _sweepPace;

    /// <summary>Bytes of runs' values that the sweep has deleted with no like one in their place, and not told the store of.</summary>
    private long _freedBytes;

    /// <inheritdoc/>
    public ulong? NextCompactionMillis =>
        _meta.SweptRevision < _meta.CompactRevision ? _sweepPace.DueMillis(_meta) : Earlier(_history.DueMillis(_meta), NextPurgeMillis);

    private void NoteHistory()
    {
        if (_history.TryNote(_meta)) PutHistory();
    }

    private void PutHistory()
    {
        _row.Clear();
        _history.Write(_row);
        _batch.Put(RowLayout.HistoryKey, _row.Written);
    }

    /// <summary>The store holds everything written before this entry.</summary>
    private void Compact()
    {
        if (_history.Target(_meta) is { } target)
        {
            _meta = _meta with { CompactRevision = target };
            _history.Forget(target);
            PutHistory();
        }

        if (_meta.SweptRevision < _meta.CompactRevision) Sweep();
    }

    /// <summary>
    /// Of the changes next: removes what each superseded, deletes themselves, and their rows of the change index, unless those hold
    /// a version of this shard. Little else is read, so a step costs what its rows take.
    /// </summary>
    /// <remarks>
    /// As in etcd, a watch may begin at the revision of the compaction. So from feature level 1 on, the changes and deletes of that revision
    /// stay until the next one.
    /// </remarks>
    private void Sweep()
    {
        using IOrderedCursor cursor = _store.OpenCursor([RowLayout.ChangeTag + 1]);
        ulong swept = _meta.SweptRevision;
        (int rows, long bytes) = (0, 0);
        for (cursor.Seek(KeyOfChange(swept)); cursor.IsValid; cursor.Next(), rows++)
        {
            ChangeRow row = new(cursor.Key, cursor.Value);
            if (row.Revision > _meta.CompactRevision || (IsEnough() && row.Revision != swept)) break;
            if (row.Revision != swept) bytes += row.HasVersion ? row.Version.Length : 0;
            swept = row.Revision;
            Change change = row.Change ?? FindChange(row.Key, swept);
#if MUTANTS
            if (Mutants.On(Mutant.CompactionRemovesLiveVersion)) change = change with { IsDelete = true };
            if (Mutants.On(Mutant.SweepTakesLiveValue) && row.HasVersion) _batch.Delete(cursor.Key);
#endif
            if (change.SupersededRun != 0 && !row.HasVersion && _store.Get(WriteVersionKey(row.Key, change.SupersededRun)) is { } run)
                _freedBytes += RowLayout.ValueBytesOf(run);
            if (change.Superseded != 0) DeleteSuperseded(row.Key, change);
            if (swept == _meta.CompactRevision && _meta.FeatureLevel > 0) continue;
            if (change.IsDelete) _batch.Delete(WriteVersionKey(row.Key, swept));
            if (row.HasVersion && Owns(row.Key)) continue;
            if (row.HasVersion) _freedBytes += row.Version.Length;
            _batch.Delete(cursor.Key);
        }

        _meta = _meta with { SweptRevision = IsEnough() ? swept : _meta.CompactRevision };
        _sweepPace.OnSwept(rows, bytes, _meta);

        bool IsEnough() => rows >= MaxSweptPerEntry || bytes >= MaxSweptBytesPerEntry;
    }

    /// <summary>After the rows of an entry that sweeps or purges are written.</summary>
    private void Reclaim(bool hasPurged)
    {
        if (hasPurged) _store.BeginReclaim();
        if (_freedBytes == 0 || _meta.SweptRevision < _meta.CompactRevision) return;
        _store.OnFreed(_freedBytes);
        _freedBytes = 0;
    }

    /// <summary>What a change did, from the versions: older builds did not write it down.</summary>
    private Change FindChange(ReadOnlySpan<byte> key, ulong revision)
    {
        using IOrderedCursor cursor = OpenVersions();
        KeyVersion superseded = revision > 1 ? Seek(cursor, key, revision - 1) : default;
        return new Change(superseded.HasValue ? superseded.Revision : 0, Seek(cursor, key, revision).IsDelete);
    }
}
