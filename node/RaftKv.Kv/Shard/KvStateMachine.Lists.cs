using RaftKv.Contracts;
using RaftKv.Contracts.Etcd;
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
        int maxSteps = asked.CountOnly ? MaxCountSteps : MaxListSteps;
        using KeyScan scan = _scan.Open(asked.Start.Span, asked.End, revision);
        for (int steps = 0; scan.MoveNext(); steps++)
        {
            if (count >= asked.MaxRows || steps >= maxSteps || etcdRows?.Length > asked.MaxBytes) return Unfinished();

            // First the hash: of a key of the other half of a split, some rows may be gone.
            bool isCovered = covered.IsFull || covered.Contains(KeyHash.Of(scan.Key));
            if (!isCovered || scan.Find(asked.CountOnly) is not { HasValue: true } version) continue;
            ReadOnlySpan<byte> value = asked.CountOnly || asked.KeysOnly ? default : scan.ValueOf(version);
            if (!asked.CountOnly && etcdRows is not null) EtcdWire.WriteRow(etcdRows, RangeResponse.KvsFieldNumber, scan.Key, version, value);
            else if (!asked.CountOnly && !TryAddRow(asked, rows, scan.Key, version, value, ref bytes)) return Unfinished();
            count++;
        }

        return new KvListChunk(covered, revision, null, count, [.. rows]);

        // It resumes at a key and a zero. A page can then end there, because its cursor is a key after which the next page resumes.
        KvListChunk Unfinished() => new(covered, revision, scan.AfterLast.ToArray(), count, [.. rows]);
    }

    private bool TryAddRow(KvListRequest asked, List<KvRow> rows, ReadOnlySpan<byte> key, in KeyVersion version, ReadOnlySpan<byte> value, ref long bytes)
    {
        bytes += key.Length + value.Length;
        bool isTooLarge = bytes > asked.MaxBytes;
        if (isTooLarge && rows.Count > 0) return false;
        bool isLeftOut = isTooLarge && !value.IsEmpty;
        rows.Add(new KvRow(key.ToArray(), version.Revision, version.Created, version.Version, TtlLeft(version), isLeftOut, isLeftOut ? default : value.ToArray()));
        return true;
    }
}
