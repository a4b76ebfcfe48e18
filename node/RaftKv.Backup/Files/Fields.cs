using RaftKv.MultiRaft.Wire;

namespace RaftKv.Backup;

/// <summary>The part of protobuf's encoding that records use: varints and blocks, in fields below 16. Hot path.</summary>
internal static class Fields
{
    public static int SizeOf(ulong number) => number == 0 ? 0 : 2 + (System.Numerics.BitOperations.Log2(number) / 7);

    public static int SizeOfBlock(int length) => SizeOf((ulong)length) + length;

    /// <summary>Leaves 0 out.</summary>
    public static void Number(this ByteWriter writer, int field, ulong number)
    {
        if (number != 0) Head(writer, field << 3, number);
    }

    /// <summary>Leaves an empty block out.</summary>
    public static void Bytes(this ByteWriter writer, int field, ReadOnlySpan<byte> bytes)
    {
        if (bytes.IsEmpty) return;
        writer.BlockHead(field, bytes.Length);
        writer.Raw(bytes);
    }

    public static void BlockHead(this ByteWriter writer, int field, int length) => Head(writer, (field << 3) | 2, (ulong)length);

    /// <summary>Reads the field at <paramref name="at"/>, and moves past it. Throws <see cref="MalformedException"/>.</summary>
    /// <param name="number">The value of a varint, or 0.</param>
    /// <param name="block">Where the content of a block is; empty for a varint.</param>
    public static int Read(ReadOnlySpan<byte> bytes, ref int at, out ulong number, out Range block)
    {
        int tag = bytes[at++];
        if (tag >= 0x80 || (tag & 7) is not (0 or 2)) throw new MalformedException($"a field with the tag {tag}");
        (number, block) = (0, default);
        for (int shift = 0; ; shift += 7)
        {
            if (at == bytes.Length || shift > 63) throw new MalformedException("a number without an end");
            byte next = bytes[at++];
            number |= (ulong)(next & 0x7F) << shift;
            if (next < 0x80) break;
        }

        if ((tag & 7) == 0) return tag >> 3;
        if (number > (ulong)(bytes.Length - at)) throw new MalformedException($"a field of {number} bytes, of which {bytes.Length - at} are there");
        (block, at, number) = (at..(at + (int)number), at + (int)number, 0);
        return tag >> 3;
    }

    private static void Head(ByteWriter writer, int tag, ulong number)
    {
        writer.U8((byte)tag);
        for (; number >= 0x80; number >>= 7) writer.U8((byte)(number | 0x80));
        writer.U8((byte)number);
    }
}
