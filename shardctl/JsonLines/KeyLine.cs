using System.Buffers;
using System.Text;
using System.Text.Encodings.Web;
using System.Text.Json;
using System.Text.Unicode;
using RaftKv.Client;

namespace RaftKv.Shardctl.JsonLines;

/// <summary>
/// A key with its value as export writes it and import reads it, one JSON object on a line:
/// <code>{"key":"users/1","value":"ada","ttl":300}</code>
/// Bytes that are not UTF-8 are <c>keyBase64</c> and <c>valueBase64</c>, as in the HTTP API. The ttl is what is left, in seconds; a key
/// without one has no such member. A key that is attached to a lease has its id as <c>lease</c>.
/// </summary>
internal readonly record struct KeyLine(byte[] Key, byte[] Value, long? TtlSeconds)
{
    /// <summary>Text outside ASCII stays as it is, for people who read the file.</summary>
    public static JsonWriterOptions Writing { get; } =
        new() { Encoder = JavaScriptEncoder.UnsafeRelaxedJsonEscaping, SkipValidation = true };

    public int Bytes => Key.Length + Value.Length;

    public LeaseId? Lease { get; init; }

    public Operation ToPut(WriteCondition condition) => Operation.Put(Key, Value, Ttl, condition) with { Lease = Lease };

    public TimeSpan? Ttl => TtlSeconds is { } seconds ? TimeSpan.FromSeconds(seconds) : null;

    /// <param name="mark">White space for the end of the object: see <see cref="ExportMarks"/>.</param>
    public void Write(IBufferWriter<byte> output, ReadOnlySpan<byte> mark = default)
    {
        using (Utf8JsonWriter json = new(output, Writing))
        {
            json.WriteStartObject();
            Write(json, "key", Key);
            Write(json, "value", Value);
            if (TtlSeconds is { } ttl) json.WriteNumber("ttl", ttl);
            if (Lease is { } lease) json.WriteString("lease", lease.ToString());
        }

        output.Write(mark);
        output.Write("}\n"u8);
    }

    /// <summary>Throws <see cref="FormatException"/> with a message for people.</summary>
    /// <param name="isCutOff">It is the last line, and has no end of line.</param>
    public static KeyLine Parse(ReadOnlyMemory<byte> line, bool isCutOff = false)
    {
        if (line.Span.TrimStart(" \t"u8).StartsWith("["u8)) throw new FormatException("begins a JSON array; import reads an object on each line, as in {\"key\":\"a\",\"value\":\"b\"}");
        using JsonDocument document = ParseJson(line, isCutOff);
        JsonElement root = document.RootElement;
        if (root.ValueKind != JsonValueKind.Object) throw new FormatException($"is {Name(root)}; each line is an object with a key and a value");
        byte[]? key = null;
        byte[]? value = null;
        long? ttl = null;
        LeaseId? lease = null;
        HashSet<string> names = [];
        foreach (JsonProperty member in root.EnumerateObject())
        {
            if (!names.Add(member.Name)) throw new FormatException($"has the member '{member.Name}' twice");
            switch (member.Name)
            {
                case "key" or "keyBase64": key = BytesOf(member, key); break;
                case "value" or "valueBase64": value = BytesOf(member, value); break;
                case "ttl": ttl = TtlOf(member.Value); break;
                case "lease": lease = LeaseOf(member.Value); break;
                default:
                    throw new FormatException(
                        $"has the member '{member.Name}'; known are key, value, ttl, lease, keyBase64 and valueBase64");
            }
        }

        if (key is null) throw new FormatException("has no key");
        if (key.Length == 0) throw new FormatException("has an empty key");
        if (ttl is not null && lease is not null) throw new FormatException("has both a ttl and a lease");
        return new KeyLine(key, value ?? throw new FormatException("has no value"), ttl) { Lease = lease };
    }

    private static JsonDocument ParseJson(ReadOnlyMemory<byte> line, bool isCutOff)
    {
        try
        {
            return JsonDocument.Parse(line);
        }
        catch (JsonException exception)
        {
            if (IsUnfinished(line.Span))
            {
                throw new FormatException(isCutOff
                    ? "is the last one and is not complete, the file may be cut off"
                    : "ends before its JSON does; import reads one object a line, as 'jq -c .' writes them");
            }

            // The framework puts the place after the reason, and counts from 0.
            throw new FormatException($"is no JSON at byte {exception.BytePositionInLine + 1}: {exception.Message.Split(" LineNumber:")[0].TrimEnd('.')}");
        }
    }

    /// <summary>Whether more bytes could make JSON of it.</summary>
    private static bool IsUnfinished(ReadOnlySpan<byte> line)
    {
        Utf8JsonReader reader = new(line, isFinalBlock: false, default);
        try
        {
            while (reader.Read()) continue;
            return true;
        }
        catch (JsonException)
        {
            return false;
        }
    }

    private static byte[] BytesOf(JsonProperty member, byte[]? before)
    {
        if (before is not null) throw new FormatException($"has '{member.Name}' and the same once more in another form");
        if (member.Value.ValueKind != JsonValueKind.String) throw new FormatException($"has {Name(member.Value)} as '{member.Name}'; it must be a string, in quotation marks");
        if (member.Name.EndsWith("Base64", StringComparison.Ordinal)) return member.Value.TryGetBytesFromBase64(out byte[]? bytes) ? bytes : throw new FormatException($"has no base64 in '{member.Name}'");
        try
        {
            return Encoding.UTF8.GetBytes(member.Value.GetString()!);
        }
        catch (InvalidOperationException)
        {
            throw new FormatException($"has half a surrogate pair in '{member.Name}', which is no text");
        }
    }

    private static long? TtlOf(JsonElement value) => value.ValueKind switch
    {
        JsonValueKind.Null => null,
        JsonValueKind.Number when value.TryGetInt64(out long seconds) && seconds is >= 1 and <= PutVerb.MaxTtlSeconds => seconds,
        _ => throw new FormatException($"has the ttl {value.GetRawText()}; it must be a whole number of seconds, from 1"),
    };

    private static LeaseId? LeaseOf(JsonElement value) => value.ValueKind switch
    {
        JsonValueKind.Null => null,
        JsonValueKind.String when LeaseId.TryParse(value.GetRawText().Trim('"'), out LeaseId lease) => lease,
        _ => throw new FormatException($"has the lease {value.GetRawText()}; it must be a string of 1 to 16 hex digits, not all 0"),
    };

    private static string Name(JsonElement value) => value.ValueKind switch
    {
        JsonValueKind.Array => "an array",
        JsonValueKind.Object => "an object",
        JsonValueKind.String => "a string",
        JsonValueKind.Number => "a number",
        JsonValueKind.Null => "null",
        _ => "true or false",
    };

    private static void Write(Utf8JsonWriter json, string name, ReadOnlySpan<byte> bytes)
    {
        if (Utf8.IsValid(bytes)) json.WriteString(name, bytes);
        else json.WriteBase64String(name + "Base64", bytes);
    }
}
