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
        $"Unless a result says otherwise, its figures are of RaftKv {_data["raftkv"]} and etcd {_data["etcd"]}.",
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
        JsonNode throughput = Results["eight shards with TLS and a user"]!;
        List<ReadmeColumn> columns = [new("Throughput as a multiple of etcd's", throughput, "ratio")];
        string[] note = [];
        if (Results["latency between nodes"] is { } latency)
        {
            string heading = $"Latency at {TextOf(latency["roundTripMillis"])} ms between nodes, ms";
            columns.AddRange(new ReadmeColumn(heading, latency, "RaftKv, ms"), new ReadmeColumn("etcd's latency, ms", latency, "etcd, ms"));
            (string first, string second) = (TextOf(throughput["processor"]), TextOf(latency["processor"]));
            note = ["", $"The processor was {first}{(first == second ? "" : $" for throughput, and {second} for latency")}."];
        }

        // Every call of either result gets a row, so the README cannot leave out the calls that lose.
        IEnumerable<string> calls = columns.SelectMany(column => CellsOf(column.Result).Skip(1)).Select(row => row[0]).Distinct();
        string[][] rows = [.. calls.Select(call => (string[])[call, .. columns.Select(column => column.CellOf(call))])];
        string[] headings = ["Workload", .. columns.Select(column => column.Heading)];
        DocumentTables.Check("README.md", "throughput", [.. Table([headings, .. rows]), .. note]);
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

    /// <summary>A column of the README's table, which shows the column <paramref name="Source"/> of a result.</summary>
    private sealed record ReadmeColumn(string Heading, JsonNode Result, string Source)
    {
        public string CellOf(string call)
        {
            string[][] cells = CellsOf(Result);
            Assert.Contains(Source, cells[0]);
            return Array.Find(cells, row => row[0] == call)?[Array.IndexOf(cells[0], Source)] ?? "–";
        }
    }
}
