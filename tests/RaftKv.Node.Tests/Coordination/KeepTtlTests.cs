using RaftKv.Node.Tests.Support;

namespace RaftKv.Node.Tests.Coordination;

[Collection(nameof(OneShard))]
public sealed class KeepTtlTests(OneShard shared)
{
    private static readonly (string, string) s_exists = ("If-Match", "*");
    private readonly NodeUnderTest _node = shared.Node;

    [Fact]
    public async Task A_put_changes_only_the_value()
    {
        await _node.ControlledAsync();
        string lease = await _node.GrantAsync();
        await _node.DoAsync($"PUT /v1/kv/kept/leased?lease={lease}", "old");
        await _node.DoAsync("PUT /v1/kv/kept/leased?keepTtl", "new", s_exists);
        RawResponse leased = await _node.DoAsync("GET /v1/kv/kept/leased");
        Assert.Equal(("new", lease), (leased.Text, leased.Headers["RaftKv-Lease"]));

        RawResponse first = await _node.DoAsync("PUT /v1/kv/kept/timed?ttl=600", "old");
        await _node.DoAsync("PUT /v1/kv/kept/timed?keepTtl=true", "new", ("If-Match", first.Headers["ETag"]));
        Assert.InRange(int.Parse((await _node.DoAsync("GET /v1/kv/kept/timed")).Headers["RaftKv-Ttl"]), 1, 600);
        Assert.Equal("precondition-failed", (await _node.AskAsync("PUT /v1/kv/kept/absent?keepTtl", "new", s_exists)).Code);
    }

    [Theory]
    [InlineData("keepTtl", "keepTtl needs If-Match with a revision or *, so that an expired key is not created again")]
    [InlineData("keepTtl&ttl=5", "keepTtl excludes ttl and lease")]
    [InlineData("keepTtl&lease=7", "keepTtl excludes ttl and lease")]
    [InlineData("keepTtl=perhaps", "keepTtl 'perhaps' is neither true nor false")]
    public async Task A_put_whose_expiry_is_unclear_is_refused(string query, string detail)
    {
        RawResponse refused = await _node.AskAsync($"PUT /v1/kv/kept/unclear?{query}", "v");
        Assert.Equal((400, detail), (refused.Status, refused.Member("detail")));
    }
}
