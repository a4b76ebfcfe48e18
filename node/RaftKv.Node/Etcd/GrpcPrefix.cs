using System.Buffers;
using System.Buffers.Binary;
using System.IO.Compression;

namespace RaftKv.Node.Etcd;

/// <summary>What stands before each message of gRPC: a byte that says whether it is compressed, and its length.</summary>
internal static class GrpcPrefix
{
    public const int Bytes = 5;

    /// <summary>Returns the room behind the prefix.</summary>
    public static Span<byte> Write(Span<byte> room, int messageBytes)
    {
        room[0] = 0;
        BinaryPrimitives.WriteInt32BigEndian(room[1..], messageBytes);
        return room[Bytes..];
    }

    /// <summary>
    /// Returns the size of the first message as far as the bytes that have arrived tell it. A compressed message is inflated only until it
    /// exceeds the limit.
    /// </summary>
    /// <param name="encoding">The header grpc-encoding.</param>
    public static long MeasureMessage(in ReadOnlySequence<byte> arrived, string? encoding, int limit)
    {
        SequenceReader<byte> reader = new(arrived);
        if (!reader.TryRead(out byte isCompressed) || !reader.TryReadBigEndian(out int length)) return 0;
        if (isCompressed == 0 || (uint)length > limit || reader.Remaining < length) return (uint)length;
        using MemoryStream packed = new(arrived.Slice(Bytes, length).ToArray());
        using Stream plain = string.Equals(encoding, "deflate", StringComparison.OrdinalIgnoreCase)
            ? new ZLibStream(packed, CompressionMode.Decompress)
            : new GZipStream(packed, CompressionMode.Decompress);
        try
        {
            return plain.ReadAtLeast(new byte[limit + 1], limit + 1, throwOnEndOfStream: false);
        }
        catch (Exception malformed) when (malformed is InvalidDataException or IOException)
        {
            return length; // The framework fails at the same place, and words the error.
        }
    }
}
