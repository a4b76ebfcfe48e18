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

    /// <summary>A chunk that only measures ends at so many times its bytes. At a past revision it may have to read the values.</summary>
    private const int MeasuredChunks = 8;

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
            bool isRest = count >= asked.MaxRows;
            bool isFull = asked.MeasureOnly ? bytes > (long)MeasuredChunks * asked.MaxBytes : etcdRows?.Length > asked.MaxBytes;
            if (steps >= maxSteps || (isRest ? !asked.CountsRest : isFull)) return Chunk(scan.AfterLast.ToArray());

            // First the hash: of a key of the other half of a split, some rows may be gone.
            bool isCovered = covered.IsFull || covered.Contains(KeyHash.Of(scan.Key));
            bool isCounted = asked.CountOnly || isRest;
            if (!isCovered || scan.Find(isCounted) is not { HasValue: true } version) continue;
            if (!isCounted && !TryShow(version)) return Chunk(scan.AfterLast.ToArray());
            count++;
        }

        return Chunk(default(ReadOnlyMemory<byte>?));

        bool TryShow(in KeyVersion version)
        {
            if (asked.MeasureOnly)
            {
                bytes += EtcdWire.SizeOfRow(scan.Key.Length, version, asked.KeysOnly ? 0 : scan.ValueBytesOf(version));
                return true;
            }

            ReadOnlySpan<byte> value = asked.KeysOnly ? default : scan.ValueOf(version);
            if (etcdRows is null) return TryAddRow(asked, rows, scan.Key, version, value, ref bytes);
            EtcdWire.WriteRow(etcdRows, RangeResponse.KvsFieldNumber, scan.Key, version, value);
            return true;
        }

        // It resumes at a key and a zero. A page can then end there, because its cursor is a key after which the next page resumes.
        KvListChunk Chunk(ReadOnlyMemory<byte>? next) =>
            new(covered, revision, next, count, [.. rows]) { MeasuredBytes = asked.MeasureOnly ? bytes : null };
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
