using RaftKv.Node.Http;

namespace RaftKv.Node.Tests.Security;

/// <summary>The admin API's page names every call on users, roles and authentication, and shows the members of their answers.</summary>
[Collection(nameof(GuardedNode))]
public sealed class UsersDocumentTests(GuardedNode node)
{
    private const string Document = "docs/reference/admin-api.md";

    [Fact]
    public void Every_call_has_its_row()
    {
        string[] starts = ["/v1/login", "/v1/whoami", "/v1/admin/users", "/v1/admin/roles", "/v1/admin/auth"];
        string[] rows = [.. DocumentExamples.Read(Document).Split('\n').Where(line => line.StartsWith('|'))];
        Assert.All(
            from route in Route.All
            where starts.Any(start => route.Template.StartsWith(start, StringComparison.Ordinal))
            from method in route.Allow.Split(", ").Except(["HEAD"])
            select $"`{method} {route.Template}`",
            call => Assert.Contains(rows, row => row.Contains(call, StringComparison.Ordinal)));
    }

    [Theory]
    [InlineData("/v1/whoami", "/v1/whoami")]
    [InlineData("/v1/admin/users/alice", "/v1/admin/users/pat")]
    [InlineData("/v1/admin/roles/app", "/v1/admin/roles/pat")]
    [InlineData("/v1/admin/auth", "/v1/admin/auth")]
    public void An_answer_has_the_members_that_are_shown(string shown, string asked) =>
        Assert.Equal(DocumentExamples.ShapeBelow(Document, $"#### `GET {shown}`"), DocumentExamples.ShapeOf(node.Root.Do($"GET {asked}").Json));
}
