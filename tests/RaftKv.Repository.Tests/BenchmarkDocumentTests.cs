using System.Globalization;
using System.Text.Json;
using System.Text.Json.Nodes;

namespace RaftKv.Repository.Tests;

/// <summary>Renders the published benchmark results from their data file into the manual and the README.</summary>
public sealed class BenchmarkDocumentTests
{
    private const string Page = "docs/contributing/benchmarks.md";

    private readonly JsonNode _data = JsonNode.Parse(Repository.ReadText("docs/contributing/benchmarks.json"))!;

    private JsonObject Results => _data["results"]!.AsObject();

    [Fact]
    public void The_page_shows_each_result_with_its_conditions() => Assert.All(Results, result =>
        DocumentTables.Check(Page, result.Key, [.. TextsOf(result.Value!["conditions"]), "", .. Table(CellsOf(result.Value))]));

    [Fact]
    public void The_page_names_the_machine_and_the_command_of_each_result() => DocumentTables.Check(Page, "commands",
    [
        $"The figures are of RaftKv {_data["raftkv"]} and etcd {_data["etcd"]}.",
        $"{_data["machine"]}",
        "",
        "A command in the table that begins with `BENCH=` lists only what differs from this one:",
        "",
        "```sh",
        $"{_data["baseCommand"]}",
        "```",
        "",
        .. Table([["result", "command"], .. Results.Select(result => (string[])[result.Key, TextOf(result.Value!["command"])])]),
    ]);

    [Fact]
    public void The_readme_shows_the_ratios_of_a_secure_cluster()
    {
        string[][] cells = CellsOf(Results["eight shards with TLS and a user"]!);
        int ratio = Array.IndexOf(cells[0], "ratio");
        DocumentTables.Check("README.md", "throughput",
            Table([["Workload", "Throughput as a multiple of etcd's"], .. cells.Skip(1).Select(row => (string[])[row[0], row[ratio]])]));
    }

    private static string[][] CellsOf(JsonNode result) => [TextsOf(result["columns"]), .. result["rows"]!.AsArray().Select(TextsOf)];

    /// <summary>The first row holds the column headings.</summary>
    private static string[] Table(string[][] rows)
    {
        Assert.All(rows, row => Assert.Equal(rows[0].Length, row.Length));
        return [DocumentTables.Row(rows[0]), $"|{string.Concat(rows[0].Select(_ => "---|"))}", .. rows.Skip(1).Select(DocumentTables.Row)];
    }

    private static string[] TextsOf(JsonNode? list) => [.. list!.AsArray().Select(TextOf)];

    private static string TextOf(JsonNode? cell) => cell switch
    {
        null => throw new InvalidDataException("a value is missing from the benchmark data"),
        JsonArray => string.Join(" / ", TextsOf(cell)),
        JsonObject => Summary((decimal)cell["median"]!, (decimal)cell["lowest"]!, (decimal)cell["highest"]!),
        _ => cell.GetValueKind() == JsonValueKind.Number ? Number((decimal)cell) : (string)cell!,
    };

    private static string Summary(decimal median, decimal lowest, decimal highest)
    {
        Assert.InRange(median, lowest, highest);
        return $"{Number(median)} ({Number(lowest)}-{Number(highest)})";
    }

    /// <summary>Keeps as many decimal places as the data has, so that 0.50 stays 0.50.</summary>
    private static string Number(decimal value) => value.ToString($"N{value.Scale}", CultureInfo.InvariantCulture);
}
