using System.Globalization;
using System.Reflection;
using System.Text.Json;
using System.Text.Json.Nodes;
using System.Text.Json.Serialization;
using System.Text.RegularExpressions;
using RaftKv.Shardctl.Tests.Manual;

namespace RaftKv.Shardctl.Tests;

/// <summary>
/// The manual's pages on shardctl say what three new nodes answer: every example is tried; every verb, exit code and
/// member of the JSON is in them.
/// </summary>
/// <remarks><c>make golden GOLDEN_SUITES=shardctl.Tests</c> writes the help and example output into the pages; read the diff.</remarks>
public sealed partial class ReadmeTests
{
    private const string SharedPage = "docs/reference/shardctl.md";
    private const string KeysPage = "docs/reference/shardctl-keys.md";
    private const string ClusterPage = "docs/reference/shardctl-cluster.md";
    private const string OfflinePage = "docs/reference/shardctl-offline.md";
    private const string BenchPage = "docs/reference/shardctl-bench.md";
    private const string ComparePage = "docs/contributing/bench-compare.md";
    private const string DataDirectory = ".data/";
    private const int FirstClientPort = 2379;

    private static readonly string[] s_pages = [SharedPage, KeysPage, ClusterPage, OfflinePage, BenchPage, ComparePage];

    /// <summary>On one shard, because revisions of several have gaps. The offline page stops a node.</summary>
    [Fact]
    public async Task Every_example_on_keys_prints_what_the_document_says()
    {
        await using TestCluster cluster = await TestCluster.StartAsync(3);
        await CheckAsync(cluster, SharedPage, KeysPage, OfflinePage, BenchPage);
        foreach (string verb in (string[])["inspect", "verify"])
        {
            using JsonDocument printed = JsonDocument.Parse((await Shardctl.RunAsync(verb, cluster.Nodes[0].Directory, "-o", "json")).Out);
            Assert.Equal(DocumentExamples.ShapeBelow(OfflinePage, $"## `{verb} -o json`"), DocumentExamples.ShapeOf(printed.RootElement));
        }
    }

    [Fact]
    public async Task Every_example_on_the_cluster_prints_what_the_document_says()
    {
        await using TestCluster cluster = await TestCluster.StartAsync(3, shards: 8);
        await cluster.SettledAsync(); // The page shows a cluster whose leaders have gathered.
        await CheckAsync(cluster, ClusterPage);

        // The status would lack some members while the scheduler moves a leader.
        await RunAsync(cluster, ["bin/shardctl", "config", "set", "balance=off"]);
        await cluster.SettledAsync();
        JsonElement printed = JsonElement.Parse((await Shardctl.RunAsync("status", "-o", "json", "--endpoints", EndpointsOf(cluster))).Out);

        // On a busy machine, calls are slow.
        string shape = DocumentExamples.ShapeOf(printed).Replace("{p99Millis:value,largestWait:value}", "value", StringComparison.Ordinal);
        Assert.Equal(DocumentExamples.ShapeBelow(ClusterPage, "#### `status -o json`"), shape);
    }

    [Fact]
    public void Every_command_is_described_once()
    {
        string[] described = [.. CommandReference.Sections.SelectMany(section => section.Commands).Select(CommandTables.NameOf)];
        Assert.Contains("shard transfer-leader", described);
        Assert.Equal(CommandReference.CommandsBelow(Program.Root).Select(CommandTables.NameOf).Order(), described.Order());
    }

    /// <summary>This test shares a class with the examples, so that the two never rewrite a page at the same time.</summary>
    [Fact]
    public void The_pages_say_what_the_help_says()
    {
        DocumentTables.Check(SharedPage, "commands", CommandReference.Index());
        foreach (SharedOptions shared in SharedOptions.All)
            DocumentTables.Check(CommandReference.Folder + shared.Page, shared.Heading, CommandTables.Of(shared));
        foreach (CommandReference.Section section in CommandReference.Sections)
            DocumentTables.Check(CommandReference.Folder + section.Page, section.Part, CommandTables.Of(section.Commands));
    }

    [Fact]
    public void Every_exit_code_has_its_row()
    {
        string document = DocumentExamples.Read("docs/reference/exit-codes.md").Split("\n## ")
            .Single(section => section.StartsWith("shardctl\n", StringComparison.Ordinal));
        int[] codes = [.. typeof(ExitCode).GetFields(BindingFlags.Static | BindingFlags.Public | BindingFlags.NonPublic).Where(field => field.IsLiteral).Select(field => (int)field.GetRawConstantValue()!)];
        Assert.Equal(Enumerable.Range(0, 10), codes.Order());
        Assert.All(codes, code => Assert.Contains($"\n| {code.ToString(CultureInfo.InvariantCulture)} | ", document, StringComparison.Ordinal));
    }

    [Fact]
    public void Every_member_of_the_json_is_named()
    {
        string document = string.Concat(s_pages.Select(DocumentExamples.Read));
        HashSet<string> names = [];
        foreach (CustomAttributeData root in typeof(OutputJson).CustomAttributes.Where(attribute => attribute.AttributeType == typeof(JsonSerializableAttribute)))
            AddMembers((Type)root.ConstructorArguments[0].Value!, names, []);
        Assert.Contains("gcPauseMillis", names);
        Assert.All(names, name => Assert.Matches($"[`\"]{name}[`\"]", document));
    }

    private static async Task CheckAsync(TestCluster cluster, params string[] pages)
    {
        await cluster.Nodes[0].ControlledAsync();
        foreach (string page in pages) await DocumentExamples.CheckAsync(page, words => RunAsync(cluster, words), Mask);
    }

    /// <summary>Runs an example as a shell would that shows both outputs and understands <c>; echo $?</c>.</summary>
    private static async Task<string> RunAsync(TestCluster cluster, string[] words)
    {
        Assert.Equal("bin/shardctl", words[0]);
        bool showsExitCode = words[^1] == "$?";
        string[] arguments = [.. (showsExitCode ? words[1..^2] : words[1..]).Select(word => word.TrimEnd(';'))];
        int directory = Array.FindIndex(arguments, word => word.StartsWith(DataDirectory, StringComparison.Ordinal));
        // The reader's file is in the current directory. Here it is beside the nodes' directories.
        for (int i = 0; i < arguments.Length; i++)
            if (arguments[i].EndsWith(".jsonl", StringComparison.Ordinal)) arguments[i] = Path.Combine(cluster.Nodes[0].Directory, "..", arguments[i]);
        if (directory < 0) arguments = [.. arguments, "--endpoints", EndpointsOf(cluster)];
        else arguments[directory] = await StoppedAsync(cluster.Nodes.Single(node => node.Name == arguments[directory][DataDirectory.Length..]));

        if (arguments.Contains("stale")) await cluster.WaitLevelAsync();
        if (arguments is ["quota", "list", ..]) await CountedAsync(cluster);
        Shardctl.Ended ended = await Shardctl.RunAsync(arguments);
        Assert.True(showsExitCode || ended.ExitCode == 0, $"{string.Join(' ', words)} ends with {ended.ExitCode}: {ended.Error}");
        return $"{WithUsualPorts(cluster, ended.Out)}{WithUsualPorts(cluster, ended.Error)}{(showsExitCode ? $"{ended.ExitCode}" : "")}";
    }

    /// <summary>Waits until every node knows the use of every quota, and so enforces it.</summary>
    private static Task CountedAsync(TestCluster cluster) => Task.WhenAll(cluster.Nodes.Select(node => Wait.UntilAsync(
        $"{node.Name} has counted the quotas",
        async () => (await TestSupport.Nodes.Client.GetJsonAsync(node.Url, "/v1/quotas")).GetProperty("quotas").EnumerateArray()
            .All(quota => !quota.GetProperty("isCounting").GetBoolean()))));

    private static string WithUsualPorts(TestCluster cluster, string text)
    {
        for (int i = 0; i < cluster.Nodes.Length; i++)
            text = text.Replace($":{cluster.Nodes[i].ClientPort}", $":{FirstClientPort + 10 * i}", StringComparison.Ordinal).Replace($":{cluster.Nodes[i].PeerPort}", $":{FirstClientPort + 10 * i + 1}", StringComparison.Ordinal);
        return text;
    }

    /// <summary>Stops the node if it runs, and returns its directory.</summary>
    private static async Task<string> StoppedAsync(NodeUnderTest node)
    {
        if (!node.IsRunning) return node.Directory;
        await node.TerminateAsync();
        return node.Directory;
    }

    private static string EndpointsOf(TestCluster cluster) => string.Join(',', cluster.Nodes.Select(node => $"127.0.0.1:{node.ClientPort}"));

    /// <summary>
    /// Hides what differs from cluster to cluster, such as who leads and in which term. Of the tables of status, inspect and verify only
    /// the form is compared.
    /// </summary>
    private static string Mask(string printed)
    {
        printed = Regex.Replace(printed, "\n\nCalls are slow: .*", "");
        string masked = Volatile().Replace(ClusterIdentity().Replace(printed, "#"), "$1#");
        return TableOfCluster().IsMatch(printed) ? Lag().Replace(Spaces().Replace(Figures().Replace(masked, "#"), " "), " #") : masked;
    }

    private static void AddMembers(Type type, HashSet<string> names, HashSet<Type> seen)
    {
        if (type.IsArray) type = type.GetElementType()!;
        if (type.IsGenericType) type = type.GetGenericArguments()[^1];
        if (type.Assembly != typeof(OutputJson).Assembly || type == typeof(JsonObject) || !seen.Add(type)) return;
        foreach (PropertyInfo member in type.GetProperties().Where(member => member.Name != "EqualityContract"))
        {
            names.Add(JsonNamingPolicy.CamelCase.ConvertName(member.Name));
            AddMembers(Nullable.GetUnderlyingType(member.PropertyType) ?? member.PropertyType, names, seen);
        }
    }

    [GeneratedRegex("^(node|shard|log file|log/)( |[0-9])")]
    private static partial Regex TableOfCluster();

    [GeneratedRegex("""("(?:term|index|ageMillis|ttl|seconds)": |"(?:node|leader)": "n|[0-9] keys?, [0-9.]+[BKMG]? in )[0-9.]+""")]
    private static partial Regex Volatile();

    [GeneratedRegex(@"\b[0-9a-f]{16}\b|[0-9.]+[BKMG]?|(?<= )-(?= )")]
    private static partial Regex Figures();

    [GeneratedRegex("[0-9a-f]{16}(-[0-9a-f]+){3}")]
    private static partial Regex ClusterIdentity();

    [GeneratedRegex(" +")]
    private static partial Regex Spaces();

    /// <summary>A follower may learn a moment later what is committed.</summary>
    [GeneratedRegex("( n#:#)+$", RegexOptions.Multiline)]
    private static partial Regex Lag();
}
