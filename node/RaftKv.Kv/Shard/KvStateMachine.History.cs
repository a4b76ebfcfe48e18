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
    /// <summary>Rows of the change index that one entry sweeps at most. Before feature level 2 it takes whole revisions.</summary>
    private const int MaxSweptPerEntry = 1_000;

    /// <summary>The same for the values in them. A leader takes no more than this in one round, so the sweep can keep up.</summary>
    private const int MaxSweptBytesPerEntry = 16 * Limits.Mebi;

    /// <summary>The feeds of running watches get so long to read the changes that a compaction has given up.</summary>
    private const ulong SweepDelayMillis = 2_000;

    private readonly History _history;
    private readonly SweepPace _sweepPace;

    /// <inheritdoc/>
    public ulong? NextCompactionMillis => _meta.IsSweeping
        ? _sweepPace.DueMillis(_meta)
        : Earlier(Earlier(_history.DueMillis(_meta), NextPurgeMillis), _meta.Sweep.NextLimit > _meta.Sweep.Limit ? _meta.Sweep.NextMillis : null);

    /// <summary>From any thread.</summary>
    public HistoryRule HistoryRule => _history.Rule;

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
        if (MustPause) return;
        if (_history.Target(_meta) is { } target) GiveUpHistory(target);
        if (!_meta.IsSweeping && _meta.Sweep is var sweep && sweep.NextLimit > sweep.Limit && sweep.NextMillis <= _meta.ShardTimeMillis)
        {
            _meta = _meta with { Sweep = sweep with { Limit = sweep.NextLimit } };
            PlanSweep();
        }

        if (_meta.IsSweeping) Sweep();
    }

    private void GiveUpHistory(ulong revision)
    {
        _meta = _meta with { CompactRevision = revision };
        _history.Forget(revision);
        PutHistory();
        PlanSweep();
    }

    /// <summary>A sweep that is planned keeps its time, so frequent compactions do not put it off for ever.</summary>
    private void PlanSweep()
    {
        if (!_meta.HasBudget || _meta.Sweep.NextLimit > _meta.Sweep.Limit) return;
        _meta = _meta with { Sweep = _meta.Sweep with { NextLimit = _meta.CompactRevision, NextMillis = _meta.ShardTimeMillis + SweepDelayMillis } };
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
        (ulong swept, ulong limit) = (_meta.SweptRevision, _meta.SweepLimit);
        (int rows, long bytes, uint nextItem) = (0, 0, 0);
        _key.Clear();
        ChangeRow.WriteStart(_key, swept, _meta.Sweep.Item);
        for (cursor.Seek(_key.Written); cursor.IsValid; cursor.Next(), rows++)
        {
            ChangeRow row = new(cursor.Key, cursor.Value);
            if (row.Revision > limit || (IsEnough() && row.Revision != swept)) break;
            if (IsEnough() && _meta.HasBudget)
            {
                nextItem = row.Item;
                break;
            }

            _work.OnRead(cursor.Key.Length + cursor.Value.Length);
            if (row.Revision != swept) bytes += row.HasVersion ? row.Version.Length : 0;
            swept = row.Revision;
            Change change = row.Change ?? FindChange(row.Key, swept);
#if MUTANTS
            if (Mutants.On(Mutant.CompactionRemovesLiveVersion)) change = change with { IsDelete = true };
            if (Mutants.On(Mutant.SweepTakesLiveValue) && row.HasVersion) _batch.Delete(cursor.Key);
#endif
            if (change.Superseded != 0) DeleteSuperseded(row.Key, change);
            if (swept == limit && _meta.FeatureLevel > 0) continue;
            if (change.IsDelete) _batch.Delete(WriteVersionKey(row.Key, swept));
            if (row.HasVersion && Owns(row.Key)) continue;
            _batch.Delete(cursor.Key);
        }

        _meta = _meta with { SweptRevision = IsEnough() ? swept : limit, Sweep = _meta.Sweep with { Item = nextItem } };
        _sweepPace.OnSwept(rows, bytes, _meta);

        bool IsEnough() => rows >= MaxSweptPerEntry || bytes >= MaxSweptBytesPerEntry || MustPause;
    }

    /// <summary>What a change did, from the versions: older builds did not write it down.</summary>
    private Change FindChange(ReadOnlySpan<byte> key, ulong revision)
    {
        using IOrderedCursor cursor = OpenVersions();
        KeyVersion superseded = revision > 1 ? Seek(cursor, key, revision - 1) : default;
        return new Change(superseded.HasValue ? superseded.Revision : 0, Seek(cursor, key, revision).IsDelete);
    }
}
