using RaftKv.Node.Tests.Support;

namespace RaftKv.Node.Tests.Api;

/// <summary>A <c>+</c> in a query is a plus sign, unless the query has <c>plus=space</c>.</summary>
[Collection(nameof(SingleNode))]
public sealed class PlusSignTests(SingleNode single)
{
    private NodeUnderTest Node => single.Node;

    [Theory]
    [InlineData("prefix=a+b/", "a+b/plus=space", true)]
    [InlineData("prefix=a+b/plus=space", "a+b/plus=space", true)]
    [InlineData("prefix=a%2Bb/", "a+b/plus=space", false)]
    [InlineData("prefix=a+b/&plus=space", "a b/1", false)]
    [InlineData("plus=space&prefix=a%2Bb/", "a+b/plus=space", false)]
    public async Task Only_a_plus_that_is_taken_literally_gets_a_warning(string query, string key, bool isWarned)
    {
        await Task.WhenAll(Node.PutAsync("a+b/plus=space"), Node.PutAsync("a%20b/1"));
        RawResponse list = await Node.DoAsync($"GET /v1/kv?{query}");
        Assert.Equal(key, Assert.Single(list.Json.GetProperty("items").EnumerateArray()).GetProperty("key").GetString());
        Assert.Equal(isWarned, list.Headers.ContainsKey("RaftKv-Warning"));
    }

    [Fact]
    public async Task Another_value_is_refused() => Assert.Equal(
        "'plus=literal' is not plus=space, its only form", (await Node.AskAsync("GET /v1/kv?plus=literal")).Member("detail"));
}
