using System.Text.RegularExpressions;

namespace RaftKv.Node.Tests.Documents;

/// <summary>
/// docs/reference/http-api.md says what three new nodes with one shard answer: every example is run. admin-api.md shows every member of
/// what a node knows.
/// </summary>
/// <remarks><c>make golden GOLDEN_SUITES=RaftKv.Node.Tests</c> writes what the examples print into the document; read the diff.</remarks>
[Collection(nameof(ApiReferenceTests))]
public sealed partial class HttpApiDocumentTests(HttpApiDocumentTests.Fixture fixture) : IClassFixture<HttpApiDocumentTests.Fixture>
{
    private const string Document = "docs/reference/http-api.md";
    private const string AdminApi = "docs/reference/admin-api.md";

    [Fact]
    public async Task Every_example_prints_what_the_document_says()
    {
        await fixture.Cluster.Nodes[0].ControlledAsync();
        await DocumentExamples.CheckAsync(Document, new Curl(fixture.Cluster).RunAsync, Mask);
    }

    [Theory]
    [InlineData("/v1/shards")]
    [InlineData("/v1/nodes")]
    [InlineData("/v1/status")]
    [InlineData("/debug/groups/1")]
    public async Task A_document_that_differs_on_every_node_has_the_members_that_are_shown(string path)
    {
        string expected = DocumentExamples.ShapeBelow(AdminApi, $"#### `GET {path}`");
        string[] shapes = [];
        // Of a group from inside the leader's answer is shown, whoever it is.
        await Wait.UntilAsync($"a node that answers {path} as {expected}", async () =>
        {
            shapes = [.. (await Task.WhenAll(fixture.Cluster.Nodes.Select(node => RawHttp.OnceAsync(node.ClientPort, "GET", path)))).Select(answer => DocumentExamples.ShapeOf(answer.Json))];
            return shapes.Contains(expected);
        }, () => string.Join('\n', shapes));
    }

    /// <summary>
    /// Which node leads, and in which term, is for the cluster to say; indexes grow with it, ages and what is left of a ttl with time.
    /// </summary>
    private static string Mask(string printed) => Volatile().Replace(printed, "$1#");

    [GeneratedRegex("""((?:"(?:term|index)":|"(?:node|leader)":"n|RaftKv-(?:Term|Index|Age-Ms|Ttl): |RaftKv-Node: n|at index |"ttl":))[0-9]+""")]
    private static partial Regex Volatile();

    public sealed class Fixture : IAsyncLifetime
    {
        private TestCluster? _cluster;

        internal TestCluster Cluster => _cluster!;

        public async ValueTask InitializeAsync() => _cluster = await TestCluster.StartAsync(3);

        public ValueTask DisposeAsync() => _cluster?.DisposeAsync() ?? default;
    }
}
