using RaftKv.Contracts.Etcd;
using RaftKv.Node.Tests.Etcd;
using RaftKv.Node.Tests.Support;
using static RaftKv.Node.Tests.Etcd.EtcdClient;

namespace RaftKv.Node.Tests.Coordination;

/// <summary>Locks and elections whose name is also the folder of other keys.</summary>
[Collection(nameof(OneShard))]
public sealed class BlockedLockTests(OneShard shared) : IDisposable
{
    private readonly NodeUnderTest _node = shared.Node;
    private readonly EtcdClient _etcd = new(shared.Node.Url);

    public void Dispose() => _etcd.Dispose();

    [Theory]
    [InlineData("plain", false)]
    [InlineData("registered", true)]
    public async Task Every_call_that_the_key_blocks_names_it_and_leaves_nothing_behind(string name, bool hasLease)
    {
        await _node.DoAsync($"PUT /v1/kv/{name}/17" + (hasLease ? $"?lease={await _node.GrantAsync()}" : ""), "invoice");
        string lease = await _node.GrantAsync();
        await ExpectBlockedAsync($"GET /v1/locks/{name}", $"{name}/17");
        await ExpectBlockedAsync($"GET /v1/elections/{name}?observe", $"{name}/17");
        await ExpectBlockedAsync($"POST /v1/locks/{name}?lease={lease}&wait=0", $"{name}/17");
        await ExpectBlockedAsync($"POST /v1/elections/{name}?lease={lease}", $"{name}/17");
        await _node.DoAsync($"DELETE /v1/kv/{name}/17");
        Assert.Equal("not-held", (await _node.AskAsync($"GET /v1/locks/{name}")).Code);
        await _node.DoAsync($"POST /v1/locks/{name}?lease={lease}");
    }

    [Fact]
    public async Task A_holder_that_came_first_keeps_the_lock()
    {
        RawResponse held = await _node.DoAsync($"POST /v1/locks/earlier?lease={await _node.GrantAsync()}");
        await _node.PutAsync("earlier/17");
        Assert.Equal(held.Member("fence"), (await _node.DoAsync("GET /v1/locks/earlier")).Member("fence"));
        await ExpectBlockedAsync($"POST /v1/locks/earlier?lease={await _node.GrantAsync()}", "earlier/17");
    }

    [Fact]
    public async Task An_observer_is_told_of_the_key_instead_of_its_value()
    {
        using ServerEvents events = await ServerEvents.OpenAsync(_node, "/v1/elections/observed?observe");
        Assert.Equal("vacant", (await events.NextAsync()).Name);
        await _node.PutAsync("observed/17");
        var canceled = await events.NextAsync();
        Assert.Equal("canceled", canceled.Name);
        Assert.Contains("'observed/17'", $"{canceled.Data}", StringComparison.Ordinal);
    }

    [Fact]
    public async Task In_the_etcd_api_the_key_leads_and_its_contenders_still_exclude_ours()
    {
        await _node.PutAsync("mixed/17");
        LeaderResponse leader = await _etcd.CallAsync<LeaderRequest, LeaderResponse>(Election, "Leader", new() { Name = Bytes("mixed") });
        Assert.Equal("mixed/17", leader.Kv.Key.ToStringUtf8());
        Task<LockResponse> waiting = _etcd.CallAsync<LockRequest, LockResponse>(EtcdClient.Lock, "Lock", new() { Name = Bytes("mixed") });
        await Wait.UntilAsync("it waits", async () => (await _node.DoAsync("GET /v1/kv?prefix=mixed/&countOnly")).Number("count") == 2);

        string lease = await _node.GrantAsync();
        await ExpectBlockedAsync($"POST /v1/locks/mixed?lease={lease}", "mixed/17");
        await ExpectBlockedAsync($"POST /v1/locks/mixed?lease={lease}&wait=0", "mixed/17");
        Assert.False(waiting.IsCompleted);
        await _node.DoAsync("DELETE /v1/kv/mixed/17");
        await waiting;
        Assert.Equal("lock-held", (await _node.AskAsync($"POST /v1/locks/mixed?lease={lease}&wait=0")).Code);
    }

    private async Task ExpectBlockedAsync(string call, string key)
    {
        RawResponse refused = await _node.AskAsync(call);
        Assert.Equal((400, "lock-blocked"), (refused.Status, refused.Code));
        Assert.StartsWith($"the key '{key}' ", refused.Member("detail"), StringComparison.Ordinal);
    }
}
