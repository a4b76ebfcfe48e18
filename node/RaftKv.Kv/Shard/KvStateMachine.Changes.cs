using RaftKv.Contracts;
using RaftKv.Contracts.Etcd;
using RaftKv.MultiRaft.Ports;
using RaftKv.Raft;

namespace RaftKv.Kv;

/// <content>What watches read: the change index, and the versions that it points to. On the APPLY thread, between batches.</content>
public sealed partial class KvStateMachine
{
    /// <summary>Values of keys that are not asked for, which one chunk steps over at most.</summary>
    private const int MaxPassedBytes = 4 * Limits.Mebi;

    /// <summary>Requests for a revision that has not come. A node has one for each shard, so its next one replaces its last.</summary>
    private readonly List<(NodeId Node, HashRange Hashes, Action Serve)> _awaiting = [];

    internal FeedReserve FeedReserve => field ??= new FeedReserve(ReadChanges);

    /// <summary>The field <c>type</c> of an encoded <see cref="Event"/>, with the value DELETE.</summary>
    private static ReadOnlySpan<byte> DeleteType => [0x08, 0x01];

    /// <summary>Calls back once, when the revision or the epoch has changed. It never does if a snapshot replaces this state.</summary>
    internal void AwaitChange(NodeId node, HashRange hashes, Action serve)
    {
        _awaiting.RemoveAll(earlier => earlier.Node == node && earlier.Hashes == hashes);
        _awaiting.Add((node, hashes, serve));
    }

    internal ChangesChunk Changes(ChangesRequest asked)
    {
        WriteHeld();
        ChangesChunk chunk = ReadChanges(asked);
        return chunk.Next == 0 ? FeedReserve.Find(asked, chunk) ?? chunk : chunk;
    }

    private ChangesChunk ReadChanges(ChangesRequest asked)
    {
        using IOrderedCursor cursor = _store.OpenCursor([RowLayout.ChangeTag + 1]);
        ulong kept = FirstKeptChange(cursor);
        ChangesChunk chunk = new(_meta.Range, Math.Max(kept, _meta.CompactRevision), _meta.Revision, 0, 0, []);
#if MUTANTS
        if (Mutants.On(Mutant.WatchSkipsCompacted)) kept = 1;
#endif
        if (asked.Revision < kept) return chunk;

        _key.Clear();
        ChangeRow.WriteStart(_key, asked.Revision, asked.Item);
        cursor.Seek(_key.Written);
        for (long steps = 0, bytes = 0, passed = 0; cursor.IsValid; steps++, cursor.Next())
        {
            ChangeRow row = new(cursor.Key, cursor.Value);
            int factor = row.Item == 0 ? 1 : 2;
            bool isEnough = steps >= factor * MaxListSteps || bytes > factor * asked.MaxBytes || passed >= MaxPassedBytes;
            if (isEnough || (row.Item == 0 && asked.Item > 0)) return chunk with { Next = row.Revision, NextItem = row.Item };
            if (!asked.Keys.Contains(row.Key) || asked.Only?.Contains(row.Key) == false || !Owns(row.Key))
            {
                if (row.HasVersion) passed += row.Version.Length;
                continue;
            }

            chunk.Events.Add(EventOf(row, asked.WantsPrevious ? row.Change ?? FindChange(row.Key, row.Revision) : default));
            bytes += chunk.Events[^1].Bytes;
        }

        return chunk with { Next = Math.Max(asked.Revision, _meta.Revision + 1) };
    }

    /// <summary>The changes of the last swept revision may still be there: see <see cref="Sweep"/>.</summary>
    private ulong FirstKeptChange(IOrderedCursor cursor)
    {
        ulong swept = _meta.SweptRevision;
        if (swept == 0 || swept < _meta.CompactRevision) return swept + 1;
        cursor.Seek(KeyOfChange(swept));
        return cursor.IsValid && new ChangeRow(cursor.Key, cursor.Value).Revision == swept ? swept : swept + 1;
    }

    /// <param name="previous">What it superseded, if that is wanted.</param>
    private WatchEvent EventOf(ChangeRow change, in Change previous)
    {
        ReadOnlySpan<byte> key = change.Key;
        ulong revision = change.Revision;
        ReadOnlySpan<byte> row = change.HasVersion ? change.Version : RowAt(key, revision, isInRun: false);
        KeyVersion version = RowLayout.ReadVersion(revision, row);
        _value.Clear();
        if (version.IsDelete) _value.Raw(DeleteType);
        EtcdWire.WriteRow(_value, Event.KvFieldNumber, key, version, RowLayout.ValueOf(row));
        int previousAt = _value.Length;
        if (previous.Superseded != 0 && revision > _meta.SweptRevision)
        {
            row = RowAt(key, previous.Superseded, isInRun: previous.SupersededRun != 0);
            KeyVersion superseded = RowLayout.ReadVersion(previous.Superseded, row);
            EtcdWire.WriteRow(_value, Event.PrevKvFieldNumber, key, superseded, RowLayout.ValueOf(row));
        }

        return new WatchEvent(revision, version.IsDelete, key.ToArray(), _value.ToArray(), previousAt);
    }

    private void ServeAwaiting()
    {
        var awaiting = _awaiting.ToArray();
        _awaiting.Clear();
        foreach (var request in awaiting) request.Serve();
    }
}
