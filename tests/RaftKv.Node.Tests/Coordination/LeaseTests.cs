using System.Diagnostics;
using RaftKv.Node.Tests.Support;

namespace RaftKv.Node.Tests.Coordination;

[Collection(nameof(OneShard))]
public sealed class LeaseTests(OneShard shared)
{
    private readonly NodeUnderTest _node = shared.Node;

    [Fact]
    public async Task Every_kind_of_put_attaches_a_key_and_a_revoke_deletes_them_in_one_revision()
    {
        string lease = await _node.GrantAsync();
        await _node.PutAsync($"leased/a?lease={lease}");
        await _node.DoAsync($"PUT /v1/kv/leased/b?lease={lease}", "v", ("If-None-Match", "\"1\", \"2\""));
        await _node.DoAsync("POST /v1/batch", $$"""{"operations":[{"op":"put","key":"leased/c","value":"","lease":"{{lease}}"}]}""");
        await _node.DoAsync("POST /v1/txn", $$"""{"then":[{"op":"put","key":"leased/d","value":"","lease":"{{lease}}"}]}""");
        await _node.PutAsync($"leased/detached?lease={lease}");
        await _node.PutAsync("leased/detached");
        Assert.Equal(lease, (await _node.DoAsync("GET /v1/kv/leased/a")).Headers["RaftKv-Lease"]);
        Assert.Matches(lease, (await _node.DoAsync("GET /v1/leases")).Text);

        using ServerEvents events = await ServerEvents.OpenAsync(_node, "/v1/watch?prefix=leased/&prev");
        long revoked = (await _node.DoAsync($"DELETE /v1/leases/{lease}")).Number("revision");
        ServerEvent told = await events.NewsAsync();
        Assert.Equal((revoked, "delete leased/a, delete leased/b, delete leased/c, delete leased/d"), (told.Id, told.Changes));
        Assert.DoesNotMatch(lease, (await _node.DoAsync("GET /v1/leases")).Text);
    }

    [Fact]
    public async Task A_lease_runs_out_after_at_least_two_seconds_and_a_renewal_begins_the_time_anew()
    {
        string renewed = await _node.GrantAsync();
        Stopwatch time = Stopwatch.StartNew();
        RawResponse brief = await _node.DoAsync("POST /v1/leases", """{"ttl":1}""");
        Assert.Equal(2, brief.Number("ttl"));
        await _node.AskAsync($"PUT /v1/kv/brief?lease={brief.Member("id")}", "v"); // On a very busy machine the lease is over already.
        await Wait.UntilAsync("the key is gone", async () => (await _node.AskAsync("GET /v1/kv/brief")).Status == 404);
        Assert.InRange(time.ElapsedMilliseconds, 1_998, long.MaxValue);
        Assert.Equal("lease-not-found", (await _node.AskAsync($"POST /v1/leases/{brief.Member("id")}/renew")).Code);

        Assert.InRange(await UsedMillisAsync(), 2_000, long.MaxValue);
        time.Restart();
        await _node.DoAsync($"POST /v1/leases/{renewed}/renew");
        Assert.InRange(await UsedMillisAsync(), 0, time.ElapsedMilliseconds + 2); // Both clocks round to milliseconds.

        async Task<long> UsedMillisAsync() => 3_600_000 - (await _node.DoAsync($"GET /v1/leases/{renewed}")).Number("remainingMillis");
    }
}
