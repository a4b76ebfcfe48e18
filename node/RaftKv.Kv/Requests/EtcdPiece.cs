using RaftKv.Contracts.Etcd;
using RaftKv.MultiRaft.Wire;

namespace RaftKv.Kv;

/// <summary>A shard's answer to <see cref="KvOperation.EtcdList"/>.</summary>
/// <param name="Chunk">Without rows.</param>
/// <param name="Rows">An encoded <see cref="RangeResponse"/> that has only keys. Several in a row are one such message.</param>
/// <remarks><code>chunk (block) | rows</code></remarks>
public sealed record EtcdPiece(KvListChunk Chunk, ReadOnlyMemory<byte> Rows)
{
    public IList<KeyValue> ParseRows() => RangeResponse.Parser.ParseFrom(Rows.Span).Kvs;

    public ReadOnlyMemory<byte> Encode()
    {
        ReadOnlyMemory<byte> chunk = Chunk.Encode();
        ByteWriter writer = new(4 + chunk.Length + Rows.Length);
        writer.Block(chunk.Span);
        writer.Raw(Rows.Span);
        return writer.WrittenMemory;
    }

    /// <summary>Throws <see cref="MalformedException"/>.</summary>
    public static EtcdPiece Decode(ReadOnlyMemory<byte> bytes)
    {
        ByteReader reader = new(bytes);
        return new EtcdPiece(KvListChunk.Decode(reader.Block()), reader.Rest);
    }
}
