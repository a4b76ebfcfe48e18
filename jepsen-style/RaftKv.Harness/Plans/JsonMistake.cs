using System.Text.Json;

namespace RaftKv.Harness.Plans;

/// <summary>Says what is wrong with JSON that somebody wrote. The parser's own messages speak of .NET's types.</summary>
internal static class JsonMistake
{
    public static string Describe(JsonException mistake)
    {
        string[] quoted = mistake.Message.Split('\''); // Only the message has the names, in quotes.
        return mistake.InnerException is JsonException ? "this is no JSON"
            : mistake.Message.Contains("could not be mapped", StringComparison.Ordinal) ? $"there is no member '{quoted[1]}'"
            : mistake.Message.Contains("missing required properties", StringComparison.Ordinal) ? $"the member '{quoted[^2]}' is missing"
            : $"{(mistake.Path is { Length: > 2 } path ? $"'{path[2..]}'" : "this")} has a value of the wrong kind";
    }

    /// <summary>Adds the place in a file that is one document.</summary>
    public static string Describe(string file, JsonException mistake) => $"{PlaceIn(file, mistake)}: {Describe(mistake)}";

    public static string PlaceIn(string file, JsonException mistake) =>
        FormattableString.Invariant($"{file}: line {(mistake.LineNumber ?? 0) + 1}, byte {mistake.BytePositionInLine ?? 0}");
}
