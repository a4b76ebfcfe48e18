using RaftKv.MultiRaft.Wire;

namespace RaftKv.Kv;

/// <summary>A row of a lease in a merge's source, and the attached keys that the source owns.</summary>
internal readonly record struct CopiedLease(long Id, LeaseRow Row, KeyList Keys);

/// <summary>Keys that stay encoded as blocks, so that the leases of a whole shard need no object each.</summary>
internal readonly record struct KeyList(int Count, ReadOnlyMemory<byte> Blocks)
{
    public static KeyList Read(ref ByteReader reader)
    {
        (int count, ReadOnlyMemory<byte> rest) = (reader.Count(sizeof(uint)), reader.Rest);
        for (int i = 0; i < count; i++) reader.Block();
        return new KeyList(count, rest[..^reader.Remaining]);
    }

    /// <summary>Returns what these keys add to <see cref="LeaseRow.EndBytes"/>.</summary>
    public long EndBytes()
    {
        long bytes = 0;
        for (ByteReader keys = new(Blocks); keys.Remaining > 0;) bytes += EntryWork.OfLeasedKey(keys.Block().Span);
        return bytes;
    }
}

/// <summary>What a merge's source has besides its versions and idempotency records. The target takes it over in one entry.</summary>
/// <param name="Meta">The meta row. If the source is sealed, its shard time is that of the seal.</param>
/// <param name="EndedLeases">The slots of <see cref="Kv.EndedLeases"/>.</param>
/// <remarks>
/// <code>
/// meta row (block) | is sealed u8 | fence floor u64 | list of (slot u64 | revision u64)
/// | list of (id i64 | row (block) | list of key (block))
/// </code>
/// </remarks>
internal sealed record SourceRest(
    ShardMeta Meta, bool IsSealed, ulong FenceFloor, List<KeyValuePair<ulong, ulong>> EndedLeases, List<CopiedLease> Leases)
{
    /// <summary>Throws <see cref="MalformedException"/>.</summary>
    public static SourceRest Decode(ReadOnlyMemory<byte> bytes)
    {
        ByteReader reader = new(bytes);
        SourceRest rest = new(ShardMeta.Decode(reader.Block()), reader.Flag(), reader.U64(),
            reader.List(static (ref from) => KeyValuePair.Create(from.U64(), from.U64())), ReadLeases(ref reader));
        reader.ExpectEnd();
        return rest.Meta.IsSequenced ? rest : throw new MalformedException("a merge of a shard that counts its own revisions");
    }

    public ReadOnlyMemory<byte> Encode()
    {
        ByteWriter writer = new(Leases.Sum(static lease => 16 + LeaseRow.Bytes + lease.Keys.Blocks.Length) + 1_024), row = new();
        writer.Block(Meta.Encode(row));
        writer.Flag(IsSealed);
        writer.U64(FenceFloor);
        writer.List(EndedLeases, static (to, slot) =>
        {
            to.U64(slot.Key);
            to.U64(slot.Value);
        });
        writer.List(Leases, (to, lease) =>
        {
            row.Clear();
            lease.Row.Write(row);
            to.I64(lease.Id);
            to.Block(row.Written);
            to.U32((uint)lease.Keys.Count);
            to.Raw(lease.Keys.Blocks.Span);
        });
        return writer.WrittenMemory;
    }

    private static List<CopiedLease> ReadLeases(ref ByteReader reader)
    {
        int count = reader.Count(LeaseRow.Bytes);
        List<CopiedLease> leases = new(count);
        while (leases.Count < count) leases.Add(ReadLease(ref reader));
        return leases;
    }

    private static CopiedLease ReadLease(ref ByteReader reader)
    {
        (long id, ReadOnlyMemory<byte> row) = (reader.I64(), reader.Block());
        if (!LeaseRow.Parses(row.Span)) throw new MalformedException($"a lease row of {row.Length} bytes");
        return new CopiedLease(id, LeaseRow.Read(row), KeyList.Read(ref reader));
    }
}
