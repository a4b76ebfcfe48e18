using Google.Protobuf;
using RaftKv.Contracts.Etcd;
using RaftKv.MultiRaft.Wire;

namespace RaftKv.Kv;

/// <summary>Writes rows as etcd's <c>KeyValue</c>, straight from the store. The bytes then reach clients as they are.</summary>
/// <remarks>Hot path: a message object for each row would cost more than reading the row.</remarks>
public static class EtcdWire
{
    /// <summary>
    /// The number of a field that RaftKv adds to <c>KeyValue</c>: the remaining TTL in milliseconds. Only backups ask for it.
    /// </summary>
    public const int TtlField = 7;

    // The numbers of etcd's own fields of a KeyValue.
    private const int KeyField = 1;
    private const int CreateRevisionField = 2;
    private const int ModRevisionField = 3;
    private const int VersionField = 4;
    private const int ValueField = 5;
    private const int LeaseField = 6;

    /// <summary>Writes an encoded message as the given field of an enclosing message.</summary>
    public static void WriteField(ByteWriter writer, int field, ReadOnlySpan<byte> message)
    {
        Span<byte> output = writer.Take(SizeOfBlock(message.Length));
        Put(ref output, field, message);
    }

    /// <summary>Returns the tag and length that <see cref="WriteField"/> writes before a message of this length.</summary>
    public static byte[] HeadOf(int field, int length)
    {
        byte[] head = new byte[SizeOf((ulong)length)];
        Span<byte> output = head;
        Put(ref output, field, WireFormat.WireType.LengthDelimited, (ulong)length);
        return head;
    }

    /// <summary>Writes a <c>KeyValue</c> as the given field of an enclosing message.</summary>
    internal static void WriteRow(
        ByteWriter writer,
        int field,
        ReadOnlySpan<byte> key,
        in KeyVersion version,
        ReadOnlySpan<byte> value,
        ulong ttlMillis = 0
    )
    {
        int length = LengthOf(key.Length, version, value.Length) + SizeOf(ttlMillis);
        Span<byte> output = writer.Take(SizeOfBlock(length));
        Put(ref output, field, WireFormat.WireType.LengthDelimited, (ulong)length);
        Put(ref output, KeyField, key);
        Put(ref output, CreateRevisionField, WireFormat.WireType.Varint, version.Created);
        Put(ref output, ModRevisionField, WireFormat.WireType.Varint, version.Revision);
        Put(ref output, VersionField, WireFormat.WireType.Varint, version.Version);
        Put(ref output, ValueField, value);
        Put(ref output, LeaseField, WireFormat.WireType.Varint, (ulong)version.Lease);
        Put(ref output, TtlField, WireFormat.WireType.Varint, ttlMillis);
    }

    /// <summary>The key of the last of the rows that <see cref="WriteRow"/> has written.</summary>
    public static ReadOnlyMemory<byte> LastKeyOf(ReadOnlyMemory<byte> rows)
    {
        ReadOnlyMemory<byte> key = default;
        while (!rows.IsEmpty)
        {
            (key, int bytes) = FirstRowOf(rows);
            rows = rows[bytes..];
        }

        return key;
    }

    /// <summary>The key of the first of the rows that <see cref="WriteRow"/> has written, and how many bytes that row has.</summary>
    public static (ReadOnlyMemory<byte> Key, int Bytes) FirstRowOf(ReadOnlyMemory<byte> rows)
    {
        Range row = FirstFieldOf(rows.Span);
        ReadOnlyMemory<byte> fields = rows[row];
        return (fields[FirstFieldOf(fields.Span)], row.End.Value);
    }

    /// <summary>Locates the content of a message's first field, which must have a length.</summary>
    public static Range FirstFieldOf(ReadOnlySpan<byte> message)
    {
        ProtoReader reader = new(message, static problem => new MalformedException(problem));
        return reader.MoveNext() ? reader.Range : throw new MalformedException("an empty row");
    }

    /// <summary>How many bytes <see cref="WriteRow"/> writes.</summary>
    internal static int SizeOfRow(int keyBytes, in KeyVersion version, int valueBytes) =>
        SizeOfBlock(LengthOf(keyBytes, version, valueBytes));

    private static int LengthOf(int keyBytes, in KeyVersion version, int valueBytes) =>
        SizeOfBlock(keyBytes)
        + SizeOfBlock(valueBytes)
        + SizeOf(version.Created)
        + SizeOf(version.Revision)
        + SizeOf(version.Version)
        + SizeOf((ulong)version.Lease);

    /// <summary>Returns the size of a field's one-byte tag and its number or length. A field that is 0 is left out.</summary>
    private static int SizeOf(ulong number) => number == 0 ? 0 : 1 + CodedOutputStream.ComputeUInt64Size(number);

    private static int SizeOfBlock(int length) => SizeOf((ulong)length) + length;

    private static void Put(ref Span<byte> output, int field, scoped ReadOnlySpan<byte> bytes)
    {
        Put(ref output, field, WireFormat.WireType.LengthDelimited, (ulong)bytes.Length);
        bytes.CopyTo(output);
        output = output[bytes.Length..];
    }

    /// <summary>
    /// Writes a field's tag and its number or length, and moves the output past them. The field must be below 16, so that its tag takes one
    /// byte. Protobuf leaves out a field that is 0.
    /// </summary>
    private static void Put(ref Span<byte> output, int field, WireFormat.WireType type, ulong number)
    {
        if (number == 0)
            return;
        output[0] = (byte)WireFormat.MakeTag(field, type);
        output = output[(1 + VarInt.Write(output[1..], number))..];
    }
}
