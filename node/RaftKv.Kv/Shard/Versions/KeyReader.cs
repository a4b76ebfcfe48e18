using RaftKv.Contracts;
using RaftKv.Contracts.Etcd;
using RaftKv.MultiRaft.Prefetch;
using RaftKv.MultiRaft.Wire;
using RaftKv.Raft;

namespace RaftKv.Kv;

/// <summary>What a read found, and the state it was read from.</summary>
/// <param name="ShardRevision">The last revision assigned in that state.</param>
/// <param name="TtlMillis">How much longer the newest version lives, 0 for ever; of the past 0.</param>
/// <param name="CompactRevision">Of the past there is nothing below this revision.</param>
public readonly record struct KvRead(
    LogIndex Applied, ShardEpoch Epoch, bool IsInRange, ulong ShardRevision, ulong CompactRevision,
    ulong Revision = 0, ulong Created = 0, ulong Version = 0, ulong TtlMillis = 0, byte[]? Value = null, long Lease = 0);

/// <summary>Serves gets and lists, between batches. They see every applied entry, and only the shard's own keys. Owned by APPLY.</summary>
internal sealed class KeyReader(ShardBatch shard, VersionStore versions)
{
    /// <summary>The most keys that one chunk looks at. Deleted and foreign keys cost time too, while other requests wait.</summary>
    public const int MaxListSteps = 2_000;

    /// <summary>A chunk that only measures ends at so many times its bytes. At a past revision it may have to read the values.</summary>
    private const int MeasuredChunks = 8;

    private readonly KeyCounter _counter = new(shard, versions);

    /// <summary>The key's newest version, or unless <paramref name="revision"/> is 0 the newest at or below that.</summary>
    public KvRead Get(ReadOnlySpan<byte> key, ulong revision)
    {
        ref readonly ShardMeta meta = ref shard.Meta;
        KvRead read = new(meta.Applied, meta.Epoch, shard.Owns(key), shard.Now, meta.CompactRevision);
#if MUTANTS
        if (Mutants.On(Mutant.StaleRangeServed)) read = read with { IsInRange = true };
#endif
        if (!read.IsInRange || revision > shard.Now || (revision > 0 && revision < meta.CompactRevision)) return read;
        if (revision > 0) shard.WriteHeld();
#if MUTANTS
        if (Mutants.On(Mutant.ReadMissesHeldRows) && revision == 0) revision = meta.Revision;
#endif
        if (versions.Read(key, revision == 0 ? shard.Past : revision, out KeyVersion found) is not { } value) return read;
        var (modified, _, created, version, _, lease) = found;
        ulong ttl = revision == 0 ? shard.TtlLeftOf(found) : 0;
        return read with { Revision = modified, Created = created, Version = version, TtlMillis = ttl, Value = value, Lease = lease };
    }

    /// <summary>A chunk of what is asked for, or null when the shard owns none of the hashes wanted.</summary>
    /// <param name="etcdRows">Takes the rows in place of the chunk, as <see cref="EtcdPiece.Rows"/>.</param>
    public KvListChunk? List(KvListRequest asked, ByteWriter? etcdRows = null)
    {
        if (shard.Meta.Range.Intersect(asked.Range) is not { } covered) return null;
        ulong revision = asked.Revision == 0 ? shard.Now : asked.Revision;
#if MUTANTS
        if (Mutants.On(Mutant.ListChunksOfDifferentStates)) revision = shard.Meta.Revision;
#endif
        shard.WriteHeld();
        if (!CountsByBlocks(asked, covered)) return Scan(asked, covered, revision, etcdRows);
        KvListChunk chunk = asked.CountOnly
            ? new(covered, revision, asked.Start, 0, [])
            : Scan(asked with { CountsRest = false }, covered, revision, etcdRows);
        if (chunk.Next is not { } start || (!asked.CountOnly && chunk.Count < asked.MaxRows)) return chunk;
        (ulong count, byte[]? next) = _counter.Count(start.ToArray(), asked.End.ToArray(), revision, MaxListSteps);
        return chunk with { Count = chunk.Count + count, Next = next is null ? default(ReadOnlyMemory<byte>?) : next };
    }

    /// <summary>Plans what <see cref="List"/> will read.</summary>
    public void Plan(PrefetchPlan plan, KvListRequest asked)
    {
        if (shard.Meta.Range.Intersect(asked.Range) is not { } covered) return;
        shard.WriteHeld();
        uint maxBytes = (uint)Math.Min(uint.MaxValue, (asked.MeasureOnly ? MeasuredChunks : 1L) * asked.MaxBytes);
        asked = asked with { Range = covered, Revision = asked.Revision == 0 ? shard.Now : asked.Revision, MaxBytes = maxBytes };
        if (!CountsByBlocks(asked, covered))
        {
            versions.Plan(plan, asked, MaxListSteps, counted: []);
            return;
        }

        // A count finishes the block in which its steps run out.
        var counted = versions.Blocks.Known(asked.Start.Span, asked.End.Span, asked.Revision, asked.CountOnly ? 0 : asked.MaxRows);
        versions.Plan(plan, asked, MaxListSteps + (int)versions.Blocks.MaxKeys, counted);
    }

    /// <summary>The blocks count all keys of the shard, so they are of no use if some hashes in the range are not wanted.</summary>
    private bool CountsByBlocks(KvListRequest asked, HashRange covered) =>
        (asked.CountsRest || asked is { CountOnly: true, MaxRows: uint.MaxValue })
        && (covered == shard.Meta.Range || (new EtcdRange(asked.Start, asked.End).Hash is { } hash && covered.Contains(hash)));

    private KvListChunk Scan(KvListRequest asked, HashRange covered, ulong revision, ByteWriter? etcdRows)
    {
        List<KvRow> rows = [];
        ulong count = 0;
        long bytes = 0;
        using KeyScan scan = versions.Scan.Open(asked.Start.Span, asked.End, revision);
        for (int steps = 0; scan.MoveNext(); steps++)
        {
            bool isRest = count >= asked.MaxRows;
            bool isFull = asked.MeasureOnly ? bytes > (long)MeasuredChunks * asked.MaxBytes : etcdRows?.Length > asked.MaxBytes;
            if (steps >= MaxListSteps || (isRest ? !asked.CountsRest : isFull)) return Chunk(scan.AfterLast.ToArray());

            // First the hash: of a key of the other half of a split, some rows may be gone.
            bool isCovered = covered.IsFull || covered.Contains(KeyHash.Of(scan.Key));
            bool isCounted = asked.CountOnly || isRest;
            if (!isCovered || scan.Find(isCounted) is not { HasValue: true } version) continue;
            if (asked.IsStrict && !isCounted && !Fits(version)) return Chunk(scan.Key.ToArray());
            if (!isCounted && !TryShow(version)) return Chunk(scan.AfterLast.ToArray());
            count++;
        }

        return Chunk(default(ReadOnlyMemory<byte>?));

        bool Fits(in KeyVersion version) => etcdRows?.Length + scan.Key.Length + (asked.KeysOnly ? 0 : version.ValueBytes) <= asked.MaxBytes;

        bool TryShow(in KeyVersion version)
        {
            if (asked.MeasureOnly)
            {
                bytes += EtcdWire.SizeOfRow(scan.Key.Length, version, asked.KeysOnly ? 0 : version.ValueBytes);
                return true;
            }

            if (etcdRows is null) return TryAdd(version);
            if (!asked.KeysOnly && versions.Gauge is { } gauge && gauge.Skips(version.ValueBytes))
                return gauge.Bytes <= asked.MaxBytes;
            ReadOnlySpan<byte> value = asked.KeysOnly ? default : scan.ValueOf(version);
            ulong ttl = asked.WantsTtl ? shard.TtlLeftOf(version) : 0;
            EtcdWire.WriteRow(etcdRows, RangeResponse.KvsFieldNumber, scan.Key, version, value, ttl);
            return true;
        }

        bool TryAdd(in KeyVersion version)
        {
            int valueBytes = asked.KeysOnly ? 0 : version.ValueBytes;
            bytes += scan.Key.Length + valueBytes;
            bool isTooLarge = bytes > asked.MaxBytes;
            if (isTooLarge && rows.Count > 0) return false;
            bool isLeftOut = isTooLarge && valueBytes > 0;
            byte[] value = isLeftOut || valueBytes == 0 ? [] : scan.ValueOf(version).ToArray();
            KvRow row = new(scan.Key.ToArray(), version.Revision, version.Created, version.Version,
                shard.TtlLeftOf(version), isLeftOut, value);
            rows.Add(asked.WantsLeases ? row with { Lease = version.Lease } : row);
            return true;
        }

        // The next chunk resumes at a key and a zero. So a page can end there: its cursor is the key after which the next page resumes.
        KvListChunk Chunk(ReadOnlyMemory<byte>? next) =>
            new(covered, revision, next, count, [.. rows]) { MeasuredBytes = asked.MeasureOnly ? bytes : null };
    }
}
