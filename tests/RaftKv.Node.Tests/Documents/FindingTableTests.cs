using System.Text.RegularExpressions;
using RaftKv.Contracts.Health;

namespace RaftKv.Node.Tests.Documents;

/// <summary>Generates the manual's table of findings. The repository's link test then checks the page that each finding names.</summary>
public sealed partial class FindingTableTests
{
    [Fact]
    public void The_table_of_findings_is_current() => DocumentTables.Check("docs/operating/monitoring.md", "findings", ApiTables.Table(
        ["Finding", "Severity", "Meaning", "What to do"],
        typeof(FindingKind).GetFields().Select(field => RowOf((FindingKind)field.GetValue(null)!))));

    private static string RowOf(FindingKind kind) => DocumentTables.Row(
        $"[`{kind.Name}`]({Path.GetRelativePath("docs/operating", kind.Page)})",
        kind.IsProblem ? "problem" : "warning",
        kind.Meaning + (kind.IsForMonitors ? " You need at least the `raftkv:monitor` role to see this." : ""),
        QuotedCommand().Replace(kind.Remedy, "`$1`"));

    [GeneratedRegex("(?<= )'([^']+)'")]
    private static partial Regex QuotedCommand();
}
