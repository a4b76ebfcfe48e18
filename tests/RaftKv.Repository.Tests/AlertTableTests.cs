using System.Text.RegularExpressions;

namespace RaftKv.Repository.Tests;

/// <summary>Generates the manual's table of alerts from the rules for Prometheus.</summary>
public sealed partial class AlertTableTests
{
    [Fact]
    public void The_table_of_alerts_is_current() => DocumentTables.Check("docs/operating/monitoring.md", "alerts",
    [
        "| Alert | Severity | Fires after | Meaning | Metrics |",
        "|---|---|---|---|---|",
        .. Repository.ReadText("deploy/monitoring/alerts.yml").Split("- alert: ").Skip(1).Select(RowOf),
    ]);

    private static string RowOf(string rule)
    {
        Dictionary<string, string> values =
            KeyAndValue().Matches(rule).ToDictionary(one => one.Groups[1].Value, one => one.Groups[2].Value);
        string summary = Placeholder().Replace(values["summary"], placeholder => placeholder.Value switch
        {
            "{{ $labels.instance }}" => "a node",
            "{{ $labels.job }}" => "the cluster",
            "{{ $value }}" => "*N*",
            _ => $"*{placeholder.Groups[1].Value}*",
        });
        return DocumentTables.Row(
            $"[`{rule.Split('\n')[0]}`]({Path.GetRelativePath("docs/operating", values["runbook"])})",
            values["severity"],
            values.GetValueOrDefault("for", "0s"),
            $"{char.ToUpperInvariant(summary[0])}{summary[1..]}. {values.GetValueOrDefault("description")}".TrimEnd(),
            string.Join(", ", Metric().Matches(Labels().Replace(values["expr"], "")).Select(one => $"`{one.Groups[1].Value}`").Distinct()));
    }

    /// <summary>Matches the forms of YAML that the file uses: a one-line value that is plain, quoted, folded, or the only label.</summary>
    [GeneratedRegex("""^ +(?:labels: { )?(\w+): (?:>-\s+)?"?(.+?)(?:"| })?$""", RegexOptions.Multiline)]
    private static partial Regex KeyAndValue();

    /// <summary>Captures the last word of a placeholder, and also matches a conditional part that directly follows it.</summary>
    [GeneratedRegex("{{[^}]+?([a-z]+) }}(?:{{ if .+{{ end }})?")]
    private static partial Regex Placeholder();

    [GeneratedRegex(@"{[^}]*}|by \([^)]*\)")]
    private static partial Regex Labels();

    [GeneratedRegex(@"\b(up|target_info|(?:raftkv|etcd)_\w+?)(?:_bucket)?\b")]
    private static partial Regex Metric();
}
