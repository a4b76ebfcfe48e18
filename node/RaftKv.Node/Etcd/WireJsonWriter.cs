using System.Buffers;
using System.Buffers.Text;
using System.Text;
using Google.Protobuf;
using Google.Protobuf.Reflection;
using RaftKv.Contracts.Etcd;
using RaftKv.MultiRaft.Wire;

namespace RaftKv.Node.Etcd;

/// <summary>
/// Converts encoded rows, events and pieces of snapshots to JSON, straight into the target, and counts the bytes. If the target is null, it
/// only counts them.
/// </summary>
/// <remarks>
/// The text is that of <see cref="JsonFormatter"/>, which needs a parsed copy of each value and its base64 as a string. A crowd's copies
/// would fill a small heap faster than it is collected.
/// </remarks>
internal sealed class WireJsonWriter(IBufferWriter<byte>? target)
{
    private const int Base64GroupBytes = 4;
    private const string EmptyObject = "{ }";
    private const string ObjectEnd = " }";

    public long Bytes { get; private set; }

    public void Write(ReadOnlySpan<char> text) =>
        Bytes += target is null ? Encoding.UTF8.GetByteCount(text) : Encoding.UTF8.GetBytes(text, target);

    /// <summary>Writes a message as an object. Unknown fields are left out, and the items of a repeated field must be adjacent.</summary>
    /// <param name="firstMembers">A JSON object as the formatter writes it. The message's fields are added to its members.</param>
    public void Write(MessageDescriptor type, ReadOnlySpan<byte> message, string firstMembers = EmptyObject)
    {
        ProtoReader reader = new(message, static problem => new MalformedException(problem));
        Write(firstMembers.AsSpan(..^ObjectEnd.Length));
        string separator = firstMembers == EmptyObject ? " " : ", ";
        FieldDescriptor? last = null;
        while (reader.MoveNext())
        {
            if (type.FindFieldByNumber((int)reader.Field) is not { } field)
                continue;
            if (field != last)
                EndField(last);
            Write(separator);
            if (field != last)
                BeginField(field);
            WriteValue(field, reader);
            (last, separator) = (field, ", ");
        }

        EndField(last);
        Write(ObjectEnd);
    }

    private void BeginField(FieldDescriptor field)
    {
        Write("\"");
        Write(field.Name);
        Write(field.IsRepeated ? "\": [ " : "\": ");
    }

    private void EndField(FieldDescriptor? field)
    {
        if (field is { IsRepeated: true })
            Write(" ]");
    }

    private void WriteValue(FieldDescriptor field, in ProtoReader reader)
    {
        switch (field.FieldType)
        {
            case FieldType.Message:
                Write(field.MessageType, reader.Bytes);
                break;
            case FieldType.Bytes:
                Write("\"");
                WriteBase64(reader.Bytes);
                Write("\"");
                break;
            case FieldType.Int64:
                Write($"\"{(long)reader.Value}\"");
                break;
            case FieldType.Enum:
                Write($"\"{field.EnumType.FindValueByNumber((int)reader.Value).Name}\"");
                break;
            default:
                throw new NotSupportedException($"{field.FullName} has the type {field.FieldType}");
        }
    }

    /// <summary>Fills one buffer after the other, because the web server would allocate a larger one.</summary>
    private void WriteBase64(ReadOnlySpan<byte> bytes)
    {
        Bytes += Base64.GetMaxEncodedToUtf8Length(bytes.Length);
        while (target is not null && !bytes.IsEmpty)
        {
            Base64.EncodeToUtf8(bytes, target.GetSpan(Base64GroupBytes), out int read, out int written);
            target.Advance(written);
            bytes = bytes[read..];
        }
    }
}
