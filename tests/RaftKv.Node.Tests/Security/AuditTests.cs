using System.Text.Json;
using RaftKv.Contracts.Etcd;
using RaftKv.Node.Tests.Support;
using static RaftKv.Node.Tests.Etcd.EtcdClient;
using static RaftKv.Node.Tests.Security.GuardedCluster;

namespace RaftKv.Node.Tests.Security;

/// <summary>The audit log and the alarms of a node of their own: the refusals of other tests would crowd out these lines.</summary>
[Trait("Stage", "long")]
public sealed class AuditTests(GuardedNode node) : IClassFixture<GuardedNode>
{
    private NodeUnderTest Node => node.Nodes[0];

    [Fact]
    public async Task Logins_refusals_changes_and_the_calls_of_audited_users_get_a_line_without_values()
    {
        Session audited = node.AddUser("audited", Prefix("readwrite", "au/")), anybody = node.As(null);
        node.Root.Do("PATCH /v1/admin/users/audited", "{'audit':true}");
        int first = await MarkAsync();
        Session pat = node.With(Session.Bearer(anybody.Login("pat", Password)));
        pat.Do("PUT /v1/kv/pat/quiet", "a-value");
        pat.IsDenied("PUT /v1/kv/au/k", "a-value");
        anybody.Ask("GET /v1/status");
        anybody.Ask("POST /v1/login", "{'name':'typed-a-password','password':'wrong'}");
        audited.Do("PUT /v1/kv/au/k", "a-value");
        audited.Await(audited.Call("/etcdserverpb.KV/Range", new RangeRequest { Key = Bytes("au/"), RangeEnd = Bytes("au0") }));
        node.Root.Do("POST /v1/admin/roles/audited/grant", Prefix("read", "more/"));
        node.Root.Ask("DELETE /v1/admin/users/missing");
        node.Root.Do("PATCH /v1/admin/config", "{'balance':false}");
        int end = await MarkAsync() - 1;

        JsonElement[] lines = AuditOf(Node)[first..end];
        string[] wanted =
        [
            "pat|password|POST /v1/login||done|login",
            "pat|token|PUT /v1/kv/au/k|[\"write 'au/k'\"]|permission-denied|the user 'pat' lacks the right to write 'au/k'",
            "|none|GET /v1/status||unauthenticated|authentication is on: send a password, a token or a client certificate",
            "|password|POST /v1/login||unauthenticated|login",
            "audited|certificate|PUT /v1/kv/au/k|[\"write 'au/k'\"]|allowed|",
            "audited|certificate|POST /etcdserverpb.KV/Range|[\"read the keys that begin with 'au/'\"]|allowed|",
            "root|certificate|POST /v1/admin/roles/audited/grant||done|let the role 'audited' read the keys that begin with 'more/'",
            "root|certificate|DELETE /v1/admin/users/missing||no-such-user|delete the user 'missing'",
            "root|certificate|PATCH /v1/admin/config||allowed|",
        ];
        Assert.Equal(string.Join('\n', wanted), string.Join('\n', lines.Select(Shown)));
        Assert.All(lines, line => Assert.Equal("127.0.0.1", line.GetProperty("address").GetString()));
        Assert.All(lines, line => Assert.InRange(line.GetProperty("time").GetDateTime(), DateTime.UtcNow.AddMinutes(-5), DateTime.UtcNow));
        Assert.DoesNotMatch("a-value|typed-a-password", await File.ReadAllTextAsync(AuditPathOf(Node)));
        if (!OperatingSystem.IsWindows()) Assert.Equal(UnixFileMode.UserRead | UnixFileMode.UserWrite, File.GetUnixFileMode(AuditPathOf(Node)));

        static string Shown(JsonElement line) => string.Join(
            '|', ((string[])["user", "credential", "call", "keys", "result", "detail"]).Select(name => line.TryGetProperty(name, out JsonElement member) ? $"{member}" : ""));
    }

    [Fact]
    public async Task A_line_that_cannot_be_written_raises_an_alarm_and_is_counted_in_the_next_file()
    {
        await MarkAsync();
        string folder = Path.GetDirectoryName(AuditPathOf(Node))!;
        Directory.Move(folder, folder + "-old");
        node.Root.Do("POST /v1/admin/roles", "{'role':'unrecorded'}");
        await node.AlarmsAsync("audit-lost", AuditPathOf(Node));
        Directory.CreateDirectory(folder);
        await MarkAsync();
        Assert.Equal(1, AuditOf(Node).Sum(line => line.TryGetProperty("lost", out JsonElement lost) ? lost.GetInt32() : 0));
    }

    [Fact]
    public async Task After_five_failed_logins_one_a_second_is_tried_and_ten_raise_an_alarm_but_lock_nobody_out()
    {
        node.Root.Do("POST /v1/admin/users", "{'name':'guessed','password':'right'}");
        Session guesser = node.As(null);
        int[] statuses = [.. Enumerable.Range(0, 8).Select(Guess).ToArray().Select(guess => guesser.Await(guess).Status).Order()];
        Assert.Equal([401, 401, 401, 401, 401, 429, 429, 429], statuses);
        Assert.DoesNotContain(node.Alarms(), alarm => alarm.Contains("'guessed'", StringComparison.Ordinal));
        guesser.Login("pat", Password);

        int failed = 5, tried = 100;
        await Wait.UntilAsync("ten logins have failed", () => Task.FromResult(guesser.Await(Guess(tried++)).Status == 401 && ++failed == 10));
        await node.AlarmsAsync("failed-logins", "of the user 'guessed'");
        await node.AlarmsAsync("failed-logins", "from 127.0.0.1");
        Assert.Empty(node.Alarms(node.AddUser("curious")));
        Assert.Contains(node.Alarms(node.AddUser("monitor", "raftkv:monitor")), alarm => alarm.Contains("'guessed'", StringComparison.Ordinal));
        await Wait.UntilAsync("the right password is tried", () => Task.FromResult(guesser.Ask("GET /v1/whoami", null, Session.Basic("guessed", "right")).Status == 200));

        RawHttp2.Exchange Guess(int i) => guesser.Open("GET /v1/whoami", null, Session.Basic("guessed", $"wrong-{i}"));
    }

    /// <summary>Makes a line and waits for it, so all earlier ones are written too. Returns how many there are.</summary>
    private async Task<int> MarkAsync()
    {
        string mark = $"{Guid.NewGuid()}";
        node.Root.Do("POST /v1/admin/roles", $"{{'role':'{mark}'}}");
        await Wait.UntilAsync("the line is written", () => Task.FromResult(AuditOf(Node).Any(line => $"{line}".Contains(mark, StringComparison.Ordinal))));
        return AuditOf(Node).Length;
    }
}
