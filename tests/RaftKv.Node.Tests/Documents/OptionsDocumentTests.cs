using RaftKv.Node.Options;
using RaftKv.Node.Tests.Support;

namespace RaftKv.Node.Tests.Documents;

/// <summary>docs/reference/options.md has every option of the table that the node reads its options by.</summary>
public sealed class OptionsDocumentTests
{
    private static readonly string[] s_least = ["--name", "n1", "--data-dir", "d", "--initial-cluster", "n1=127.0.0.1:2380,n2=127.0.0.1:2390,n3=127.0.0.1:2400"];

    [Fact]
    public void The_document_says_what_the_table_says() => DocumentTables.Check("docs/reference/options.md",
    [
        "| Option | Variable | Default | Values | Description |",
        "|---|---|---|---|---|",
        .. OptionTable.All.Prepend(OptionTable.ConfigFile).Select(option =>
            DocumentTables.Row(
                $"`{option.Flag}`", $"`{option.Variable}`",
                option.Default ?? "required", option.Range ?? $"`{option.ValueName}`", option.Purpose)),
    ]);

    /// <summary>A default in words is none that can be given.</summary>
    [Fact]
    public void A_default_that_is_given_changes_nothing()
    {
        NodeOptions expected = OptionParser.Parse(s_least, _ => null)!;
        OptionName[] literal = [.. OptionTable.All.Where(option => option.Default is { } text && text != "none" && !text.Contains(' ', StringComparison.Ordinal))];
        Assert.Equal(30, literal.Length);
        NodeOptions given = OptionParser.Parse([.. s_least, .. literal.SelectMany(option => (string[])[option.Flag, option.Default!])], _ => null)!;
        Assert.Equal(expected with { InitialCluster = null, Given = null }, given with { InitialCluster = null, Given = null });
    }
}
