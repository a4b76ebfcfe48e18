using System.Text;
using System.Text.Json.Nodes;
using RaftKv.Client;
using RaftKv.Contracts;
using RaftKv.MultiRaft.Ports;
using RaftKv.Storage;

namespace RaftKv.Shardctl.Tests.Restore;

/// <summary>A new cluster starts from the JSON lines that import reads.</summary>
public sealed class FromExportTests : IAsyncDisposable
{
    private const string A = """{"key":"a","value":"1"}""",
        B = """{"key":"b","value":"2"}""";
    private const string Leased = """{"key":"a","value":"held","lease":"7"}""";

    private readonly Workshop _shop = new();

    private string Source => _shop.PathOf("keys.jsonl");

    private string Target => _shop.PathOf("new/n1");

    public ValueTask DisposeAsync() => _shop.DisposeAsync();

    [Fact]
    public Task The_cluster_has_the_last_line_of_each_key_and_serves() => RestoreAndServeAsync(shards: 8, nodeCount: 1);

    [Theory, Trait("Stage", "long")]
    [InlineData(1, 3)]
    [InlineData(8, 4)]
    [InlineData(128, 1)]
    public Task Clusters_of_other_sizes_have_the_last_line_of_each_key_and_serve(int shards, int nodeCount) =>
        RestoreAndServeAsync(shards, nodeCount);

    [Theory]
    [InlineData(5, 1)]
    [InlineData(6, 8)]
    public async Task The_cluster_gets_as_many_shards_as_an_empty_one(int nodes, int shards)
    {
        Save(["""{"key":"a","value":"1"}"""]);
        string members = string.Join(',', Enumerable.Range(1, nodes).Select(number => $"n{number}=h:{number}"));
        JsonNode plan = JsonNode.Parse((await PlanAsync("--initial-cluster", members)).Out)!;
        Assert.Equal((shards, true), ((int)plan["shards"]!, (bool)plan["automaticShards"]!));
        Assert.Null(JsonNode.Parse((await PlanAsync("--initial-cluster", members, "--shards", "1")).Out)!["automaticShards"]);
    }

    [Fact]
    public async Task Nodes_get_the_same_rows_from_one_plan()
    {
        Save([.. Enumerable.Range(0, 500).Select(i => $$"""{"key":"{{i * 7 % 200}}","value":"{{i}}","ttl":{{1 + i}}}""")]);
        string plan = (await PlanAsync("--initial-cluster", "n1=h:1,n2=h:2,n3=h:3", "--shards", "8")).Out;
        await ApplyAsync(plan);
        await Shardctl.RunAsync(plan, ["restore", "apply", "-", "--name", "n2", "--data-dir", _shop.PathOf("n2")]);
        Assert.Equal(8, Directory.GetDirectories(Path.Combine(Target, "shards")).Length - 1);
        Assert.Equal(RowsOf(Target), RowsOf(_shop.PathOf("n2")));
    }

    [Theory]
    [InlineData("utf-8")]
    [InlineData("utf-16")]
    [InlineData("utf-16BE")]
    [InlineData("utf-32")]
    public async Task An_export_is_read_as_people_save_it(string encoding)
    {
        string text = $"\n{B}\n{A.Replace('1', 'ü')}";
        File.WriteAllText(Source, text);
        string[] expected = await RestoredRowsAsync();
        File.WriteAllText(Source, text.ReplaceLineEndings("\r\n"), Encoding.GetEncoding(encoding));
        Assert.Equal(expected, await RestoredRowsAsync());
    }

    [Fact]
    public async Task Leased_keys_are_skipped_with_a_warning_or_become_permanent()
    {
        Save(A);
        string[] skipped = await RestoredRowsAsync();
        Save(A.Replace("1", "held"));
        string[] permanent = await RestoredRowsAsync();

        Save(A, Leased);
        Assert.Contains("warning: keys that are skipped because they have a lease: 1", (await PlanAsync()).Error, StringComparison.Ordinal);
        Assert.Equal(skipped, await RestoredRowsAsync());
        Assert.Equal(permanent, await RestoredRowsAsync("--without-leases"));
    }

    [Theory]
    [InlineData(4097, 1, 1, "line 3 has a key of 4097 bytes, the limit is 4096")]
    [InlineData(1, 1_572_865, 1, "line 3 has a value of 1572865 bytes, the limit is 1572864; --max-value-bytes raises it")]
    [InlineData(1, 1, 3_162_240_001, "line 3 has the ttl 3162240001, the limit is 3162240000 seconds")]
    [InlineData(0, 1, 1, "line 3 has an empty key")]
    public async Task The_plan_names_a_bad_line(int keyBytes, int valueBytes, long ttl, string text)
    {
        Save(A, "", $$"""{"key":"{{new string('k', keyBytes)}}","value":"{{new string('v', valueBytes)}}","ttl":{{ttl}}}""", B);
        Shardctl.Complained(await PlanAsync(), ExitCode.Error, $"{Source}: {text}");
    }

    [Fact]
    public async Task A_raised_limit_admits_large_values()
    {
        Save($$"""{"key":"a","value":"{{new string('v', 2 * Limits.Mebi)}}"}""");
        Assert.Contains("--max-value-bytes 2097152", (await ApplyAsync((await PlanAsync("--max-value-bytes", "2MiB")).Out)).Out);
    }

    [Theory]
    [InlineData("{\"key\":\"a\",\"value\":\"1\"\t \t}", "lacks the last line of its export")]
    [InlineData("""{"exportFailed":"no quorum"}""", "the export has failed (no quorum)")]
    public async Task A_partial_export_needs_consent(string line, string text)
    {
        Save(line, B);
        Shardctl.Complained(await PlanAsync(), ExitCode.Error, text);
        Shardctl.Complained(await PlanAsync("--allow-partial", "--require-end-mark"), ExitCode.Error, "has no end mark");
        Assert.NotEmpty(await RestoredRowsAsync("--allow-partial"));
    }

    [Fact]
    public async Task An_export_without_keys_is_restored_but_an_empty_file_is_refused()
    {
        File.WriteAllText(Source, " ");
        Assert.NotEmpty(await RestoredRowsAsync());
        File.WriteAllText(Source, "");
        Shardctl.Complained(await PlanAsync(), ExitCode.Error, "the file is empty");
    }

    [Theory]
    [InlineData("\"2\"", "\"3\"", "its SHA-256 is")]
    [InlineData("\"2\"", "\"22\"", "it has 49 bytes instead of 48")]
    [InlineData("\"2\"", "222", "line 2 has a number")]
    public async Task The_file_may_move_but_not_change(string before, string after, string sign)
    {
        Save(A, B);
        string plan = (await PlanAsync()).Out,
            moved = _shop.PathOf("moved.jsonl");
        File.Move(Source, moved);
        Shardctl.Complained(await ApplyAsync(plan), ExitCode.Usage, "--source");
        Save(A, B.Replace(before, after));
        Shardctl.Complained(await ApplyAsync(plan), ExitCode.Error, $"not the file of the plan: {sign}");
        Assert.False(Directory.Exists(_shop.PathOf("new")));
        Assert.Equal(0, (await ApplyAsync(plan, "--source", moved)).ExitCode);
    }

    [Fact, Trait("Stage", "long")]
    public async Task Tiny_keys_fit_in_the_space_of_the_plan_and_a_smaller_disk_is_refused()
    {
        // These are too many to be sorted in memory.
        File.WriteAllLines(Source, Enumerable.Range(0, 700_000).Select(i => $$"""{"key":"{{i * 7_919L % 700_000:x}}","value":""}"""));
        string plan = (await PlanAsync()).Out;
        int mebibytes = (int)((long)JsonNode.Parse(plan)!["nodes"]![0]!["diskBytes"]! >> 20);
        using SmallDisk disk = new(_shop.PathOf("new"), mebibytes - 1);
        Shardctl.Complained(await ApplyAsync(plan), ExitCode.Error, "are needed");
        disk.Resize(mebibytes + 2);
        Assert.Equal(0, (await ApplyAsync(plan)).ExitCode);
    }

    [Fact]
    public async Task Options_and_commands_of_other_sources_refuse_an_export()
    {
        Save(A);
        Shardctl.Complained(await PlanAsync("--continue-at", "1"), ExitCode.Usage, "reading an export does not know --continue-at");
        Shardctl.Complained(await PlanAsync("--to-revision", "1"), ExitCode.Usage, "reading an export does not know --to-revision");
        string[][] commands =
        [
            ["du", "--from", Source],
            ["export", "--from", Source],
            ["backup", "to-etcd", Source, _shop.PathOf("db")],
        ];
        foreach (string[] command in commands)
            Shardctl.Complained(await Shardctl.RunAsync(command), ExitCode.Usage, "takes only a backup or a snapshot of etcd");
    }

    private async Task RestoreAndServeAsync(int shards, int nodeCount)
    {
        string[] scattered = [.. Enumerable.Range(0, 3_000).Select(i => $$"""{"key":"n/{{i * 7 % 1_000:d3}}","value":"{{i}}"}""")];
        Save([
            """{"key":"kept","value":"old","ttl":1}""",
            """{"key":"long","value":"old"}""",
            """{"key":"short","value":"","ttl":1}""",
            .. scattered,
            "",
            """{"keyBase64":"/wA=","valueBase64":"gA=="}""",
            """{ "value": "ü\n", "key": "k\u0065pt", "ttl": null }""",
            """{"key":"long","value":"new","ttl":9000}""",
            """{"complete":true}""",
        ]);
        int[] ports = [.. Enumerable.Range(0, nodeCount).Select(_ => FreePorts.Next())];
        NodeUnderTest[] nodes = await _shop.RestoreAsync("keys.jsonl", ports, "--shards", $"{shards}", "--require-end-mark");
        using RaftKvClient client = new(new RaftKvClientOptions { Endpoints = [new ClientEndpoint("127.0.0.1", nodes[0].ClientPort)] });
        await Wait.UntilAsync("the short ttl has ended", async () => (await client.GetAsync("short")).EnsureSuccess().Value is null);

        List<ListItem> keys = await client.ListAsync(new ListQuery()).ToListAsync();
        var numbered = Enumerable.Range(2_000, 1_000).Select(i => $"n/{i * 7 % 1_000:d3}={i}").Order(StringComparer.Ordinal);
        Assert.Equal(
            ["kept=ü\n", "long=new", .. numbered],
            keys[..^1].Select(key => $"{Encoding.UTF8.GetString(key.Key)}={Encoding.UTF8.GetString(key.Value!)}")
        );
        Assert.Equal("FF00=80", $"{Convert.ToHexString(keys[^1].Key)}={Convert.ToHexString(keys[^1].Value!)}");
        Assert.All(keys, key => Assert.Equal((1UL, 1UL, 1UL), (key.Revision, key.Created, key.Version)));
        Assert.Null(keys[0].Ttl);
        Assert.InRange(keys[1].Ttl!.Value.TotalSeconds, 8_000, 9_000);

        WriteResult written = await client.PutAsync("kept", "later", WriteCondition.IfRevision(1));
        Assert.Equal(RequestOutcome.Applied, written.Outcome);
        Assert.InRange(written.Revision, 1UL << 40, ulong.MaxValue);
        string address = nodes[0].Url.Authority;
        Assert.Contains("compacted", (await _shop.TryEtcdctlAsync(address, "get", "kept", "--rev", "1")).Error, StringComparison.Ordinal);
    }

    /// <summary>Returns all rows of the node's shards. The meta row has a digest of the others.</summary>
    private static string[] RowsOf(string node)
    {
        List<string> rows = [];
        using RocksEnvironment rocks = new(8 * Limits.Mebi);
        foreach (string shard in Directory.GetDirectories(Path.Combine(node, "shards")).Order(StringComparer.Ordinal).Skip(1))
        {
            using RocksOrderedStore store = RocksOrderedStore.OpenReadOnly(rocks, Directory.GetDirectories(shard).Single());
            using IOrderedCursor cursor = store.OpenCursor();
            for (cursor.Seek([]); cursor.IsValid; cursor.Next())
                rows.Add($"{Convert.ToHexString(cursor.Key)}={Convert.ToHexString(cursor.Value)}");
        }

        return [.. rows];
    }

    private async Task<string[]> RestoredRowsAsync(params string[] options)
    {
        Shardctl.Ended plan = await PlanAsync(["--shards", "1", .. options]);
        Shardctl.Ended applied = await ApplyAsync(plan.Out);
        Assert.True(applied.ExitCode == 0, plan.Error + applied.Error);
        string[] rows = RowsOf(Target);
        Directory.Delete(Target, recursive: true);
        return rows;
    }

    private void Save(params string[] lines) => File.WriteAllLines(Source, lines);

    private Task<Shardctl.Ended> PlanAsync(params string[] options) => Shardctl.RunAsync(["restore", "plan", Source, .. options]);

    private Task<Shardctl.Ended> ApplyAsync(string plan, params string[] options) =>
        Shardctl.RunAsync(plan, ["restore", "apply", "-", "--name", "n1", "--data-dir", Target, .. options]);
}
