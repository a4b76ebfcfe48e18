using System.Globalization;

namespace RaftKv.Repository.Tests;

public sealed class BenchmarkDocumentTests
{
    private const string Page = "docs/contributing/benchmarks.md";

    [Fact]
    public void The_readme_shows_the_published_figures_and_every_loss_in_latency()
    {
        Dictionary<string, string[]> readme = FirstTable("README.md", "Performance");
        Dictionary<string, string[]> rates = FirstTable(Page, "Throughput"), times = FirstTable(Page, "Latency");
        string[] losses = [.. times.Keys.Where(call => Number(times[call][0]) > Number(times[call][1]))];

        Assert.Empty(rates.Keys.Concat(losses).Except(readme.Keys));
        foreach ((string call, string[] shown) in readme)
        {
            string ratio = rates.GetValueOrDefault(call)?[2].Split(' ')[0] ?? "";
            string[] millis = times.GetValueOrDefault(call) ?? ["", ""];
            Assert.Equal([ratio, losses.Contains(call) ? $"**{millis[0]}**" : millis[0], millis[1]], shown);
        }
    }

    private static decimal Number(string cell) => decimal.Parse(cell, CultureInfo.InvariantCulture);

    /// <summary>Maps the first cell of each row to its other cells.</summary>
    private static Dictionary<string, string[]> FirstTable(string page, string heading) =>
        Repository.ReadText(page).Split($"\n## {heading}\n")[1].Split("\n\n").First(block => block.StartsWith('|')).Split('\n').Skip(2)
            .Select(row => row.Split('|', StringSplitOptions.TrimEntries))
            .ToDictionary(cells => cells[1], cells => cells[2..^1]);
}
