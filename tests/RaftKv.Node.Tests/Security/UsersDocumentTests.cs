namespace RaftKv.Node.Tests.Security;

/// <summary>The admin API's page shows the members of the answers about users, roles and authentication.</summary>
[Collection(nameof(GuardedNode))]
public sealed class UsersDocumentTests(GuardedNode node)
{
    private const string Document = "docs/reference/admin-api.md";

    [Theory]
    [InlineData("/v1/whoami", "/v1/whoami")]
    [InlineData("/v1/admin/users/alice", "/v1/admin/users/pat")]
    [InlineData("/v1/admin/roles/app", "/v1/admin/roles/pat")]
    [InlineData("/v1/admin/auth", "/v1/admin/auth")]
    public void An_answer_has_the_members_that_are_shown(string shown, string asked) =>
        Assert.Equal(DocumentExamples.ShapeBelow(Document, $"#### `GET {shown}`"), DocumentExamples.ShapeOf(node.Root.Do($"GET {asked}").Json));
}
