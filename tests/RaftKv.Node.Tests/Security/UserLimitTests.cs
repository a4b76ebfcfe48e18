using System.Diagnostics;
using RaftKv.Contracts.Etcd;
using RaftKv.Node.Tests.Support;
using static RaftKv.Node.Tests.Etcd.EtcdClient;
using static RaftKv.Node.Tests.Security.GuardedCluster;
using Exchange = RaftKv.Node.Tests.Support.RawHttp2.Exchange;

namespace RaftKv.Node.Tests.Security;

/// <summary>A large request is served and leaves a debt. Here each debt would take a minute to pay, so no test races the clock.</summary>
[Collection(nameof(GuardedNode))]
public sealed class UserLimitTests(GuardedNode node)
{
    private const int Many = 60;

    [Fact, Trait("Stage", "long")]
    public void A_batch_pays_for_each_write_and_the_debt_stops_only_that_users_writes()
    {
        Session user = Limited("writes", "", out _);
        TestLease lease = user.Grant();
        Limit("writes", "'writes':2");
        user.Do("POST /v1/batch", Batch("writes", 2 * Many));
        RawResponse refused = user.Ask("PUT /v1/kv/writes/late", "v");
        Assert.Equal((429, "rate-limited", "not-applied"), (refused.Status, refused.Code, refused.Member("outcome")));
        Assert.Equal("the user 'writes' has used up the limit of 2 writes a second at this node", refused.Member("detail"));
        Assert.Contains("retry-after", refused.Headers);
        Assert.Equal("8", user.StatusOf(user.Call("/etcdserverpb.KV/Put", new PutRequest { Key = Bytes("writes/late") })));
        Assert.Equal(429, node.As("writes").Ask("POST /v1/leases", "{'ttl':60}").Status);
        Assert.Equal(404, user.Ask("GET /v1/kv/writes/late").Status);
        user.Do($"POST /v1/leases/{lease}/renew");
        user.Do("GET /v1/status");

        // A change for somebody else forgives nothing.
        node.AddUser("writes-too", "writes").Do("PUT /v1/kv/writes/other", "v");
        Assert.Equal(429, user.Ask("PUT /v1/kv/writes/late", "v").Status);
        Limit("writes", "");
        user.Do("PUT /v1/kv/writes/late", "v");
    }

    [Theory, Trait("Stage", "long")]
    [InlineData("reads", "GET")]
    [InlineData("writes", "DELETE")]
    public void Single_requests_get_no_more_than_the_rate_and_one_second_ahead(string limit, string method)
    {
        Session user = Limited($"single-{limit}", $"'{limit}':3", out string key);
        node.Root.Do($"PUT /v1/kv/{key}", "v");
        Stopwatch watch = Stopwatch.StartNew();
        int[] statuses = [.. Enumerable.Range(0, 30).Select(_ => user.Ask($"{method} /v1/kv/{key}").Status)];
        Assert.InRange(statuses.Count(status => status == 200), 3, 4 + (3 * watch.Elapsed.TotalSeconds));
        Assert.Empty(statuses.Except([200, 429]));
    }

    [Fact]
    public void Lists_and_counts_pay_for_each_key()
    {
        Session user = Limited("lists", "", out string key);
        user.Do("POST /v1/batch", Batch("lists", Many));
        (string Line, string? Body)[] calls =
        [
            ("GET /v1/kv?prefix=lists/", null),
            ("GET /v1/kv?prefix=lists/&countOnly", null),
            ("POST /v3/kv/range", "{'key':<lists/>,'range_end':<lists0>}"),
            ("POST /v3/kv/range", "{'key':<lists/>,'range_end':<lists0>,'count_only':true}"),
            ("POST /v3/kv/txn", "{'success':[{'request_range':{'key':<lists/>,'range_end':<lists0>}}]}"),
            ("POST /v3/kv/txn", "{'success':[{'request_txn':{'success':[{'request_range':{'key':<lists/>,'range_end':<lists0>,'count_only':true}}]}}]}"),
        ];
        Assert.All(calls, call =>
        {
            Limit("lists", "");
            Limit("lists", "'reads':2");
            user.Do(call.Line, call.Body);
            Assert.Equal(429, user.Ask($"GET /v1/kv/{key}").Status);
        });

        // An empty list pays one read, also at a revision. Only a second one would leave a debt.
        Limit("lists", "'reads':1");
        user.Do("GET /v1/kv?prefix=lists/none&revision=newest");
        user.Do($"GET /v1/kv/{key}");
    }

    [Fact, Trait("Stage", "long")]
    public void Bytes_count_in_both_directions()
    {
        Session user = Limited("bytes", "", out string key);
        (string Line, string? Body)[] calls =
        [
            ($"PUT /v1/kv/{key}", new string('v', 12_000)),
            ($"GET /v1/kv/{key}", null),
            ("GET /v1/kv?prefix=bytes/", null),
            ("POST /v1/batch", $"{{'operations':[{{'op':'get','key':'{key}'}}]}}"),
            ("POST /v3/kv/range", "{'key':<bytes/>,'range_end':<bytes0>}"),
        ];
        Assert.All(calls.Index(), call =>
        {
            Limit("bytes", $"'bytes':{200 + call.Index}");
            user.Do(call.Item.Line, call.Item.Body);
            Assert.Contains(" bytes a second", user.Ask("DELETE /v1/kv/bytes/none").Text, StringComparison.Ordinal);
        });
    }

    [Fact, Trait("Stage", "long")]
    public async Task Watchers_count_over_all_connections_and_are_given_back()
    {
        Session first = Limited("watchers", "'watchers':2", out string key), second = node.As("watchers");
        Exchange events = first.Open($"GET /v1/watch?key={key}");
        first.Hears(events, "created");
        Exchange stream = second.Stream(Session.WatchPath, Create());
        second.Hears(stream);
        second.Send(stream, Create());
        second.Hears(stream, "the user 'watchers' has 2 watchers at this node, the limit is 2");
        Assert.Equal(429, first.Ask($"HEAD /v1/watch?key={key}").Status);
        first.Close(events);
        await Wait.UntilAsync("a watcher is given back", () => Task.FromResult(first.Ask($"HEAD /v1/watch?key={key}").Status == 200));

        WatchRequest Create() => new() { CreateRequest = new WatchCreateRequest { Key = Bytes(key) } };
    }

    private static string Batch(string folder, int keys) =>
        $"{{'operations':[{string.Join(',', Enumerable.Range(0, keys).Select(i => $"{{'op':'put','key':'{folder}/{i}','value':'v'}}"))}]}}";

    private Session Limited(string name, string limits, out string key)
    {
        Session user = node.AddUser(name, Prefix("readwrite", name + "/"));
        Limit(name, limits);
        key = name + "/0";
        return user;
    }

    private void Limit(string name, string limits) => node.Root.Do($"PATCH /v1/admin/users/{name}", $"{{'limits':{{{limits}}}}}");
}
