using static RaftKv.Node.Tests.Security.GuardedCluster;

namespace RaftKv.Node.Tests.Security;

/// <summary>A changed password counts for as long as the operator has asked, and by default not at all.</summary>
[Collection(nameof(GuardedNode))]
public sealed class FormerPasswordTests(GuardedNode node)
{
    private const string Hour = ",'keepOldMillis':3600000";

    [Fact]
    public void The_old_password_and_its_tokens_count_until_the_next_change()
    {
        node.Root.Do("POST /v1/admin/users", $"{{'name':'turning','password':'{Password}-1'}}");
        Session holder = node.With(Session.Bearer(node.As(null).Login("turning", $"{Password}-1")));
        Change("turning", 2, Hour);
        Assert.Equal(409, node.Root.Ask("PATCH /v1/admin/users/turning", $"{{'password':'{Password}-2'{Hour}}}").Status);
        Assert.Equal((200, 200, 200), (LogIn("turning", 1), LogIn("turning", 2), holder.Ask("GET /v1/whoami").Status));
        Change("turning", 3, "");
        Assert.Equal((200, 401), (LogIn("turning", 3), holder.Ask("GET /v1/whoami").Status));
        Assert.NotEqual(200, LogIn("turning", 2));
    }

    [Fact]
    public void The_old_password_ends_when_its_time_is_up()
    {
        node.Root.Do("POST /v1/admin/users", $"{{'name':'ending','password':'{Password}-1'}}");
        Change("ending", 2, ",'keepOldMillis':1");
        Assert.NotEqual(200, LogIn("ending", 1));
    }

    [Fact, Trait("Stage", "long")]
    public async Task It_is_not_stored_while_an_upgrade_is_held()
    {
        await using HeldNode held = new();
        await held.InitializeAsync();
        RawResponse refused = held.Root.Ask("PATCH /v1/admin/users/pat", $"{{'password':'{Password}-2'{Hour}}}");
        Assert.Equal((503, "upgrade-unfinished"), (refused.Status, refused.Code));
    }

    private void Change(string name, int number, string more) =>
        node.Root.Do($"PATCH /v1/admin/users/{name}", $"{{'password':'{Password}-{number}'{more}}}");

    private int LogIn(string name, int number) =>
        node.As(null).Ask("POST /v1/login", $"{{'name':'{name}','password':'{Password}-{number}'}}").Status;

    private sealed class HeldNode() : GuardedCluster(1, 1, "--hold-upgrade", "true", "--revisions", "cluster");
}
