using RaftKv.MultiRaft.Wire;

namespace RaftKv.Kv;

/// <summary>A row of a lease in a merge's source, and the attached keys that the source owns.</summary>
internal readonly record struct CopiedLease(long Id, LeaseRow Row, List<ReadOnlyMemory<byte>> Keys);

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
            reader.List(static (ref from) => KeyValuePair.Create(from.U64(), from.U64())), reader.List(ReadLease));
        reader.ExpectEnd();
        return rest.Meta.IsSequenced ? rest : throw new MalformedException("a merge of a shard that counts its own revisions");
    }

    public ReadOnlyMemory<byte> Encode()
    {
        ByteWriter writer = new(), row = new();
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
            to.List(lease.Keys, static (to, key) => to.Block(key.Span));
        });
        return writer.WrittenMemory;
    }

    private static CopiedLease ReadLease(ref ByteReader reader)
    {
        (long id, byte[] row) = (reader.I64(), reader.Block().ToArray());
        if (!LeaseRow.Parses(row)) throw new MalformedException($"a lease row of {row.Length} bytes");
        return new CopiedLease(id, LeaseRow.Read(row), reader.List(static (ref from) => from.Block()));
    }
}
