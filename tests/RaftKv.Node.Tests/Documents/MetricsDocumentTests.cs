using System.Text.RegularExpressions;
using RaftKv.Node.Telemetry;
using RaftKv.Node.Tests.Api;
using RaftKv.Transport;

namespace RaftKv.Node.Tests.Documents;

/// <summary>docs/reference/metrics.md has every metric of the table that instruments are made of, and a node shows no other.</summary>
[Collection(nameof(SingleNode))]
public sealed partial class MetricsDocumentTests(SingleNode single)
{
    private static IEnumerable<MetricName> All => MetricTable.Sections.SelectMany(section => section.Metrics);

    [Fact]
    public void The_document_says_what_the_table_says() => DocumentTables.Check("docs/reference/metrics.md", "metrics",
        MetricTable.Sections.SelectMany((section, i) => (string[])
    [
        .. i == 0 ? (string[])[] : [""],
        $"## {section.Title}",
        "",
        "| Metric | In /metrics | Type | Unit | Attributes | What it measures | What to look for |",
        "|---|---|---|---|---|---|---|",
        .. section.Metrics.Select(metric => DocumentTables.Row(
            $"`{metric.Name}`", $"`{FamilyOf(metric)}`", metric.Type.ToString().ToLowerInvariant(), metric.Unit.Length == 0 ? "–" : $"`{metric.Unit}`",
            metric.Attributes.Length == 0 ? "–" : string.Join(", ", metric.Attributes.Select(name => $"`{name}`")), metric.Description, metric.WhenBad)),
    ]));

    [Fact]
    public async Task Every_metric_of_a_node_is_in_the_table_with_its_type_and_attributes()
    {
        await single.SendAsync("GET", "/v1/kv/a");
        MetricsText shown = await MetricsText.OfAsync(single.Node);
        Dictionary<string, MetricName> known = All.ToDictionary(FamilyOf);
        foreach (string family in shown.Families.Where(family => family != "target_info"))
        {
            Assert.True(known.TryGetValue(family, out MetricName? metric), $"{family} is not in MetricTable");
            Assert.Equal((family, metric.Type.ToString().ToLowerInvariant()), (family, shown.TypeOf(family)));
            string[] attributes = [.. metric.Attributes.Select(name => name.Replace('.', '_')), "le"];
            Assert.All(shown.LabelsOf(family), label => Assert.Contains(label, attributes));
        }
    }

    /// <summary>An alert on a metric that does not exist never fires.</summary>
    [Fact]
    public void The_page_on_monitoring_names_only_metrics_that_there_are()
    {
        string[] named = [.. MetricWord().Matches(DocumentExamples.Read("docs/operating/monitoring.md")).Select(word => word.Groups[1].Value)];
        Assert.NotEmpty(named);
        IEnumerable<string> labels = All.SelectMany(metric => metric.Attributes).Select(label => label.Replace('.', '_'));
        Assert.Empty(named.Except(All.Select(FamilyOf)).Except(labels));
    }

    [GeneratedRegex(@"\b((?:raftkv|etcd)_[a-z_]*?[a-z])(?:_count)?\b")]
    private static partial Regex MetricWord();

    /// <summary>
    /// As <see cref="PrometheusText"/> names it. Some of .NET's gauges are counters by their instruments, and keep that name.
    /// </summary>
    private static string FamilyOf(MetricName metric) =>
        PrometheusText.NameOf(metric.Name, metric.Unit, metric.Type == MetricType.Counter || PrometheusText.IsFalling(metric.Name));
}
