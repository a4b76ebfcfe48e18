using RaftKv.Contracts;
using RaftKv.Contracts.Etcd;
using RaftKv.MultiRaft.Ports;
using RaftKv.MultiRaft.Wire;
#if MUTANTS
using RaftKv.Raft;
#endif

namespace RaftKv.Kv;

/// <content>Keys in order.</content>
public sealed partial class KvStateMachine
{
    /// <summary>
    /// Keys that one chunk looks at, at most. Deleted keys and those of other shards cost time too, and every other request of the shard
    /// waits meanwhile.
    /// </summary>
    private const int MaxListSteps = 2_000;

    /// <summary>
    /// The same for a chunk that only counts: a key costs half as much, and a count is all the sooner done the fewer chunks it takes.
    /// </summary>
    private const int MaxCountSteps = 5_000;

    /// <summary>Versions of one key that are stepped over before the rest is jumped.</summary>
    private const int MaxVersionSteps = 8;

    private ByteWriter _listKey = new();

    /// <summary>The key before it.</summary>
    private ByteWriter _listLast = new();
    private readonly ByteWriter _listSeek = new();

    /// <summary>
    /// A chunk of what is asked for, or null when the shard owns none of the hashes wanted; on the APPLY thread, between batches.
    /// </summary>
    /// <param name="etcdRows">Takes the rows in place of the chunk, as <see cref="EtcdPiece.Rows"/>.</param>
    internal KvListChunk? List(KvListRequest asked, ByteWriter? etcdRows = null)
    {
        if (_meta.Range.Intersect(asked.Range) is not { } covered) return null;
        ulong revision = asked.Revision == 0 ? _meta.Revision : asked.Revision;
#if MUTANTS
        if (Mutants.On(Mutant.ListChunksOfDifferentStates)) revision = _meta.Revision;
#endif
        WriteHeld();
        List<KvRow> rows = [];
        ulong count = 0;
        long bytes = 0;
        ReadOnlyMemory<byte>? next = null;
        using IOrderedCursor cursor = _store.OpenCursor(EndOfRows(asked.End.Span));
        SeekToKey(cursor, asked.Start.Span);
        int maxSteps = asked.CountOnly ? MaxCountSteps : MaxListSteps;
        for (int steps = 0; cursor.IsValid; steps++)
        {
            (_listKey, _listLast) = (_listLast, _listKey);
            _listKey.Clear();
            RowLayout.WriteKeyOf(_listKey, cursor.Key);
            if (count >= asked.MaxRows || steps >= maxSteps || etcdRows?.Length > asked.MaxBytes)
            {
                next = BehindLast();
                break;
            }

            // First the hash: of a key of the other half of a split, some rows may be gone.
            bool isCovered = covered.IsFull || covered.Contains(KeyHash.Of(_listKey.Written));
            if (isCovered && VersionAt(cursor, revision) is { HasValue: true } version)
            {
                if (!asked.CountOnly && etcdRows is not null)
                {
                    ReadOnlySpan<byte> value = asked.KeysOnly ? default : ValueOf(version, cursor.Value);
                    EtcdWire.WriteRow(etcdRows, RangeResponse.KvsFieldNumber, _listKey.Written, version, value);
                }
                else if (!asked.CountOnly && !TryAddRow(asked, rows, cursor, version, ref bytes))
                {
                    next = BehindLast();
                    break;
                }

                count++;
            }

            SkipKey(cursor);
        }

        return new KvListChunk(covered, revision, next, count, [.. rows]);
    }

    /// <summary>
    /// Right behind the last key that was looked at: that key and a zero. A page can then end there, for its cursor is a key behind which
    /// the next page goes on.
    /// </summary>
    private byte[] BehindLast() => [.. _listLast.Written, 0];

    private bool TryAddRow(KvListRequest asked, List<KvRow> rows, IOrderedCursor cursor, in KeyVersion version, ref long bytes)
    {
        ReadOnlySpan<byte> value = asked.KeysOnly ? default : ValueOf(version, cursor.Value);
        bytes += _listKey.Length + value.Length;
        bool isTooLarge = bytes > asked.MaxBytes;
        if (isTooLarge && rows.Count > 0) return false;
        bool isLeftOut = isTooLarge && !value.IsEmpty;
        rows.Add(new KvRow(_listKey.ToArray(), version.Revision, version.Created, version.Version, TtlLeft(version), isLeftOut, isLeftOut ? default : value.ToArray()));
        return true;
    }

    /// <summary>
    /// From the newest version of a key to the one that stood at <paramref name="revision"/>; default if the key had none yet, and then the
    /// cursor may be on the next key already.
    /// </summary>
    private KeyVersion VersionAt(IOrderedCursor cursor, ulong revision)
    {
        _listSeek.Clear();
        _listSeek.Raw(RowLayout.PrefixOf(cursor.Key));
        int prefixLength = _listSeek.Length;
        ulong newest = RowLayout.RevisionOf(cursor.Key, _listSeek.Written)!.Value;
        if (newest <= revision) return AsOf(revision, RowLayout.ReadVersion(newest, cursor.Value));
        RowLayout.WriteRevisionDescending(_listSeek, revision);
        cursor.Seek(_listSeek.Written);
        if (!cursor.IsValid || RowLayout.RevisionOf(cursor.Key, _listSeek.Written[..prefixLength]) is not { } found) return default;
        return AsOf(revision, RowLayout.ReadVersion(found, cursor.Value));
    }

    /// <summary>
    /// From any version of the key in _listKey to the next key. Most keys have few versions, and a seek costs as much as ten steps.
    /// </summary>
    private void SkipKey(IOrderedCursor cursor)
    {
        _listSeek.Clear();
        RowLayout.WriteKeyPrefix(_listSeek, _listKey.Written);
        for (int steps = 0; steps < MaxVersionSteps; steps++)
        {
            if (!IsOnKey()) return;
            cursor.Next();
        }

        if (!IsOnKey()) return;
        RowLayout.WriteRevisionDescending(_listSeek, 0);
        cursor.Seek(_listSeek.Written);

        bool IsOnKey() => cursor.IsValid && cursor.Key.StartsWith(_listSeek.Written);
    }

    private void SeekToKey(IOrderedCursor cursor, ReadOnlySpan<byte> key)
    {
        _listSeek.Clear();
        RowLayout.WriteKeyPrefix(_listSeek, key);
        cursor.Seek(_listSeek.Written);
    }

    /// <summary>Above every version row whose key is below <paramref name="end"/>, and below all others.</summary>
    private byte[] EndOfRows(ReadOnlySpan<byte> end)
    {
        if (end.IsEmpty) return [RowLayout.VersionTag + 1];
        _listSeek.Clear();
        RowLayout.WriteKeyPrefix(_listSeek, end);
        return _listSeek.ToArray();
    }
}
