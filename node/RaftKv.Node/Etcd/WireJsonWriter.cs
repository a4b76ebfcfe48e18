using System.Buffers;
using System.Buffers.Text;
using System.Text;
using Google.Protobuf;
using Google.Protobuf.Reflection;
using Google.Protobuf.WellKnownTypes;
using RaftKv.Contracts.Etcd;
using RaftKv.MultiRaft.Wire;

namespace RaftKv.Node.Etcd;

/// <summary>
/// Converts encoded rows and the messages of streams to JSON, straight into the target, and counts the bytes. If the target is null, it
/// only counts them.
/// </summary>
/// <remarks>
/// The text is that of <see cref="JsonFormatter"/>, which needs a parsed copy of each value and its base64 as a string. A crowd's copies
/// would fill a small heap faster than it is collected.
/// </remarks>
internal sealed class WireJsonWriter(IBufferWriter<byte>? target)
{
    private const int Base64GroupBytes = 4;

    public long Bytes { get; private set; }

    public void Write(ReadOnlySpan<char> text) =>
        Bytes += target is null ? Encoding.UTF8.GetByteCount(text) : Encoding.UTF8.GetBytes(text, target);

    /// <summary>Writes a message as an object. Unknown fields are left out, and the items of a repeated field must be adjacent.</summary>
    public void Write(MessageDescriptor type, ReadOnlySpan<byte> message, ReadOnlySpan<byte> moreFields = default)
    {
        string separator = Begin(type, message);
        WriteMembers(type, moreFields, separator);
        Write(" }");
    }

    /// <summary>Writes a message as an object that stays open. Returns the separator that must precede a further member.</summary>
    public string Begin(MessageDescriptor type, ReadOnlySpan<byte> message)
    {
        Write("{");
        return WriteMembers(type, message, separator: " ");
    }

    private string WriteMembers(MessageDescriptor type, ReadOnlySpan<byte> fields, string separator)
    {
        ProtoReader reader = new(fields, static problem => new MalformedException(problem));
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
        return separator;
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
            case FieldType.UInt64:
                Write($"\"{reader.Value}\"");
                break;
            case FieldType.Bool:
                Write(reader.Value == 0 ? "false" : "true");
                break;
            case FieldType.String:
                Write(JsonFormatter.Default.Format(new StringValue { Value = Encoding.UTF8.GetString(reader.Bytes) }));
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
