using RaftKv.MultiRaft.Wire;

namespace RaftKv.Kv;

/// <summary>Lets any replica serve a read at a revision of the cluster, once it has applied <paramref name="Watermark"/>.</summary>
/// <param name="Watermark">No number up to <paramref name="At"/> that the sequencer has given for the shard's hashes is higher.</param>
/// <param name="IsExact">The read shows the state at <paramref name="At"/>. Otherwise it may show a later one.</param>
/// <remarks><code>mark u64 | at u64 | is exact u8 | request</code></remarks>
public readonly record struct ReadBarrier(ulong Watermark, ulong At, bool IsExact)
{
    public byte[] Wrap(ReadOnlyMemory<byte> request)
    {
        ByteWriter writer = new(17 + request.Length);
        writer.U64(Watermark);
        writer.U64(At);
        writer.Flag(IsExact);
        writer.Raw(request.Span);
        return new KvRequest(KvOperation.ReadAt, default, writer.WrittenMemory).Encode();
    }

    /// <summary>Throws <see cref="MalformedException"/>.</summary>
    public static (ReadBarrier Barrier, ReadOnlyMemory<byte> Request) Unwrap(ReadOnlyMemory<byte> value)
    {
        ByteReader reader = new(value);
        ReadBarrier barrier = new(reader.U64(), reader.U64(), reader.Flag());
        KvRequest read = KvRequest.Decode(reader.Rest);
        if (read.Info.Kind != OperationKind.Read || read.Operation is KvOperation.ReadAt or KvOperation.NewestRevision)
            throw new MalformedException($"a {read.Operation} at a mark");
        read.Info.Parse?.Invoke(read);
        return (barrier, reader.Rest);
    }
}
