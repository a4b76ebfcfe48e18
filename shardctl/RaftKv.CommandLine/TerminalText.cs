using System.Text.RegularExpressions;

namespace RaftKv.CommandLine;

/// <summary>
/// Keeps text of others from steering a terminal: control characters, Unicode's line separators, and the bidirectional controls that
/// reorder what follows them. They are escaped as in JSON, so a JSON document keeps its meaning.
/// </summary>
public static partial class TerminalText
{
    private const string Steering = @"[\p{Cc}\u2028-\u202E\u2066-\u2069]";

    public static bool IsPlain(string text) => !InLine().IsMatch(text);

    /// <summary>The same, but tabs and ends of lines are plain.</summary>
    public static bool IsPlainLines(string text) => !InLines().IsMatch(text);

    public static string Escape(string text) => InLine().Replace(text, Escaped);

    /// <summary>Leaves tabs, ends of lines, and the colours of <see cref="Screen.Paint(string, string)"/>.</summary>
    public static string EscapeLines(string text) => InPaintedLines().Replace(text, Escaped);

    private static string Escaped(Match match) => $"\\u{(int)match.Value[0]:X4}";

    [GeneratedRegex(Steering)]
    private static partial Regex InLine();

    [GeneratedRegex(@"(?!\t|\r?\n)" + Steering)]
    private static partial Regex InLines();

    [GeneratedRegex(@"(?!\t|\r?\n|\e\[(?:[01]|3[1236]|90)(?:;3[1236]|;90)?m)" + Steering)]
    private static partial Regex InPaintedLines();
}
