using System.Buffers.Binary;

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
}
