using System.Text.RegularExpressions;

namespace RaftKv.Repository.Tests;

/// <summary>Generates each row of the manual's index from the title and the first sentence of the page that it links to.</summary>
/// <remarks>The index itself decides the groups and their order. <see cref="DocumentTests"/> checks that it omits no page.</remarks>
public sealed partial class ManualIndexTests
{
    private const string IndexPage = "docs/README.md";

    [Fact]
    public void The_index_shows_the_title_and_first_sentence_of_each_page()
    {
        string index = Repository.ReadText(IndexPage).Split("<!-- generated: index -->")[1].Split("<!-- end generated -->")[0];
        DocumentTables.Check(IndexPage, "index",
            from line in index.Trim().Split('\n')
            let page = line.StartsWith('|') ? Link().Match(line).Groups["target"].Value : ""
            where page.Length == 0 || Repository.Files.Contains($"docs/{page}")
            select page.Length == 0 ? line : RowOf(page, Repository.ReadText($"docs/{page}")));
    }

    [Theory]
    [InlineData("It reads etcd 3.5\nand later. It is fast.", "It reads etcd 3.5 and later.")]
    [InlineData("**Use [TLS](tls.md).** It is safer.", "Use TLS.")]
    [InlineData("## Usage\n\nSet `ETCD_*` in two ways:\n\n- One.", "Set `ETCD_*` in two ways.")]
    public void A_row_has_one_sentence_without_links_or_bold_text(string body, string sentence) =>
        Assert.Equal($"| [Title](a.md) | {sentence} |", RowOf("a.md", $"# Title\n\n{body}\n"));

    private static string RowOf(string page, string text)
    {
        string[] blocks = text.Split("\n\n", StringSplitOptions.TrimEntries);
        string paragraph = blocks.First(block => !block.StartsWith('#')).Replace('\n', ' ').Replace("**", "", StringComparison.Ordinal);
        string sentence = Link().Replace(paragraph, "${text}").Split(". ")[0].TrimEnd('.', ':');
        return DocumentTables.Row($"[{blocks[0].TrimStart('#', ' ')}]({page})", $"{sentence}.");
    }

    [GeneratedRegex(@"\[(?<text>[^\]]*)\]\((?<target>[^)]*)\)")]
    private static partial Regex Link();
}
