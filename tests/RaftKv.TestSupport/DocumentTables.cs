using RaftKv.TestSupport.Nodes;

namespace RaftKv.TestSupport;

/// <summary>Checks the parts of a page that are generated from the code. <c>GOLDEN_REWRITE=1</c> writes them instead.</summary>
/// <remarks>A part stands between the lines <c>&lt;!-- generated: NAME --&gt;</c> and <c>&lt;!-- end generated --&gt;</c>.</remarks>
public static class DocumentTables
{
    private const string End = "<!-- end generated -->";

    /// <summary>Tests run in parallel, and several of them may rewrite one page.</summary>
    private static readonly Lock Pages = new();

    /// <param name="document">The page's path below the repository's root.</param>
    public static void Check(string document, string part, IEnumerable<string> lines)
    {
        string marker = $"<!-- generated: {part} -->", generated = $"\n\n{string.Join('\n', lines)}\n\n";
        lock (Pages)
        {
            string text = DocumentExamples.Read(document);
            Assert.True(text.Contains(marker, StringComparison.Ordinal), $"{document} has no line '{marker}'");
            int start = text.IndexOf(marker, StringComparison.Ordinal) + marker.Length;
            int end = text.IndexOf(End, start, StringComparison.Ordinal);
            Assert.True(end > 0, $"{document} has no line '{End}' after '{marker}'");
            if (text[start..end] == generated) return;
            Assert.True(Environment.GetEnvironmentVariable("GOLDEN_REWRITE") == "1",
                $"'{part}' in {document} differs from the code. Run: make golden GOLDEN_SUITES={AppDomain.CurrentDomain.FriendlyName}");
            File.WriteAllText(DocumentExamples.PathOf(document), text[..start] + generated + text[end..]);
        }
    }

    public static string Row(params string[] cells) =>
        $"| {string.Join(" | ", cells.Select(cell => cell.Replace("|", "\\|", StringComparison.Ordinal)))} |";
}
