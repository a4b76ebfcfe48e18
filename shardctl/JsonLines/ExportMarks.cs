using System.Buffers;
using System.Text.Json;

namespace RaftKv.Shardctl.JsonLines;

/// <summary>
/// The marks by which <c>import</c> tells a whole export from a part of one. A whole export must show only keys to programs such as jq, and
/// handwritten lines have no marks. So the marks of a whole export are white space, which JSON ignores.
/// </summary>
/// <remarks>
/// <code>
/// {"key":"a","value":"1"→·→}     the first of several keys (→ is a tab, and · a space)
/// {"key":"b","value":"2"}
/// {"key":"c","value":"3"·→·}     the last of several keys
/// {"exportFailed":"REASON"}      the last line of a failed export
/// ·                              an export without keys; an exporter that is killed early leaves no byte
/// </code>
/// </remarks>
internal static class ExportMarks
{
    private const string FailureMember = "exportFailed";

    public static ReadOnlySpan<byte> First => "\t \t"u8;

    /// <summary>It stands alone on a line if a resumed export finds no further key.</summary>
    public static ReadOnlySpan<byte> Last => " \t "u8;

    public static ReadOnlySpan<byte> NoKeys => " "u8;

    public static bool IsFirst(ReadOnlySpan<byte> line) => BeforeBrace(line).EndsWith(First);

    public static bool IsLast(ReadOnlySpan<byte> line) => BeforeBrace(line).EndsWith(Last);

    public static void WriteFailure(IBufferWriter<byte> output, string reason)
    {
        using (Utf8JsonWriter json = new(output, KeyLine.Writing))
        {
            json.WriteStartObject();
            json.WriteString(FailureMember, reason);
            json.WriteEndObject();
        }

        output.Write("\n"u8);
    }

    /// <summary>Returns the reason if this is the last line of a failed export, and otherwise null.</summary>
    public static string? FailureIn(ReadOnlySpan<byte> line)
    {
        Utf8JsonReader json = new(line);
        try
        {
            bool hasMember = json.Read() && json.Read() && json.TokenType == JsonTokenType.PropertyName;
            return hasMember && json.ValueTextEquals(FailureMember) && json.Read() ? json.GetString() : null;
        }
        catch (Exception wrong) when (wrong is JsonException or InvalidOperationException)
        {
            return null; // KeyLine says what is wrong with the line.
        }
    }

    private static ReadOnlySpan<byte> BeforeBrace(ReadOnlySpan<byte> line) => line.TrimEnd("}\r"u8);
}
