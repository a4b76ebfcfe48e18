using RaftKv.MultiRaft.Wire;

namespace RaftKv.Backup.Etcd;

/// <summary>Reads the protobuf fields of a row without copying them. Throws <see cref="EtcdSnapshotException"/>.</summary>
/// <param name="offset">Of the row in its file.</param>
/// <param name="isCut">Only the beginning of the message is here, so its last field may end early.</param>
internal struct ProtoFields(ReadOnlyMemory<byte> message, long offset, bool isCut = false)
{
    private const int Varint = 0, Block = 2;

    private int _at;

    public ulong Field { get; private set; }

    /// <summary>The field's number, or the length of its bytes.</summary>
    public ulong Number { get; private set; }

    public ReadOnlyMemory<byte> Bytes { get; private set; }

    /// <summary>Writes nothing for 0, as protobuf does.</summary>
    public static void Write(ByteWriter to, int field, ulong number)
    {
        if (number == 0) return;
        to.U8((byte)((field << 3) | Varint));
        WriteVarint(to, number);
    }

    public static void Write(ByteWriter to, int field, ReadOnlySpan<byte> bytes)
    {
        to.U8((byte)((field << 3) | Block));
        WriteVarint(to, (ulong)bytes.Length);
        to.Raw(bytes);
    }

    public bool MoveNext()
    {
        if (_at == message.Length) return false;
        ulong tag = ReadVarint();
        (Field, Number, Bytes) = (tag >> 3, ReadVarint(), default);
        if ((tag & 7) == Varint) return true;
        int rest = message.Length - _at;
        if ((tag & 7) != Block || (Number > (ulong)rest && !isCut)) throw Malformed();
        Bytes = message.Slice(_at, (int)Math.Min(Number, (ulong)rest));
        _at += Bytes.Length;
        return true;
    }

    private static void WriteVarint(ByteWriter to, ulong number)
    {
        for (; number >= 0x80; number >>= 7) to.U8((byte)(number | 0x80));
        to.U8((byte)number);
    }

    private ulong ReadVarint()
    {
        ReadOnlySpan<byte> bytes = message.Span;
        ulong number = 0;
        for (int shift = 0; shift < 64 && _at < bytes.Length; shift += 7)
        {
            byte next = bytes[_at++];
            number |= (ulong)(next & 0x7F) << shift;
            if (next < 0x80) return number;
        }

        throw Malformed();
    }

    private readonly EtcdSnapshotException Malformed() => EtcdSnapshotException.Damaged(offset, "a row is no protobuf message");
}
