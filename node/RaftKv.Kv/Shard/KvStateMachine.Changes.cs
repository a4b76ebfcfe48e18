using RaftKv.Contracts;
using RaftKv.Contracts.Etcd;
using RaftKv.MultiRaft.Ports;
using RaftKv.Raft;

namespace RaftKv.Kv;

/// <content>What watches read: the change index, and the versions that it points to. On the APPLY thread, between batches.</content>
public sealed partial class KvStateMachine
{
    /// <summary>Requests for a revision that has not come. A node has one for each shard, so its next one replaces its last.</summary>
    private readonly List<(NodeId Node, HashRange Hashes, Action Serve)> _awaiting = [];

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
        using IOrderedCursor cursor = _store.OpenCursor([RowLayout.ChangeTag + 1]);
        ulong kept = FirstKeptChange(cursor);
        ChangesChunk chunk = new(_meta.Range, Math.Max(kept, _meta.CompactRevision), _meta.Revision, 0, 0, []);
#if MUTANTS
        if (Mutants.On(Mutant.WatchSkipsCompacted)) kept = 1;
#endif
        if (asked.Revision < kept) return chunk;

        _key.Clear();
        RowLayout.WriteChangeStart(_key, asked.Revision, asked.Item);
        cursor.Seek(_key.Written);
        for (long steps = 0, bytes = 0; cursor.IsValid; steps++, cursor.Next())
        {
            (ulong revision, uint item) = (RowLayout.ChangeRevisionOf(cursor.Key)!.Value, RowLayout.ChangeItemOf(cursor.Key));
            int factor = item == 0 ? 1 : 2;
            bool isEnough = steps >= factor * MaxListSteps || bytes > factor * asked.MaxBytes || (item == 0 && asked.Item > 0);
            if (isEnough) return chunk with { Next = revision, NextItem = item };
            if (!asked.Keys.Contains(cursor.Value) || !Owns(cursor.Value)) continue;
            ulong previous = asked.WantsPrevious ? (RowLayout.ReadChange(cursor.Key) ?? FindChange(cursor.Value, revision)).Superseded : 0;
            chunk.Events.Add(EventOf(cursor.Value, revision, previous));
            bytes += chunk.Events[^1].Bytes;
        }

        return chunk with { Next = Math.Max(asked.Revision, _meta.Revision + 1) };
    }

    /// <summary>The changes of the last swept revision may still be there: see <see cref="Sweep"/>.</summary>
    private ulong FirstKeptChange(IOrderedCursor cursor)
    {
        ulong swept = _meta.SweptRevision;
        if (swept == 0) return 1;
        _key.Clear();
        RowLayout.WriteChangeStart(_key, swept);
        cursor.Seek(_key.Written);
        return cursor.IsValid && RowLayout.ChangeRevisionOf(cursor.Key) == swept ? swept : swept + 1;
    }

    private WatchEvent EventOf(ReadOnlySpan<byte> key, ulong revision, ulong previous)
    {
        byte[] row = RowAt(key, revision);
        KeyVersion version = RowLayout.ReadVersion(revision, row);
        _value.Clear();
        if (version.IsDelete) _value.Raw(DeleteType);
        EtcdWire.WriteRow(_value, Event.KvFieldNumber, key, version, RowLayout.ValueOf(row));
        int previousAt = _value.Length;
        if (previous != 0 && revision > _meta.SweptRevision)
        {
            row = RowAt(key, previous);
            EtcdWire.WriteRow(_value, Event.PrevKvFieldNumber, key, RowLayout.ReadVersion(previous, row), RowLayout.ValueOf(row));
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
