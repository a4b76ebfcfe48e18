using System.Text.Json.Nodes;

namespace RaftKv.Node.Tests.Etcd;

public sealed class JsonGatewayTests
{
    private static readonly (string Path, string Body)[] s_calls =
    [
        ("kv/put", """{"key":"YQ==","value":"AP8="}"""),
        ("kv/put", """{"key":"YQ==","value":"Mg==","prevKv":true,"unheard_of":1}"""),
        ("kv/put", """{"key":"Yg==","prev_kv":true}"""),
        ("kv/range", """{"key":"AA==","range_end":"AA==","limit":1,"sort_order":"DESCEND","sort_target":3}"""),
        ("kv/range", """{"key":"YQ==","revision":"2"}"""),
        ("kv/txn", """{"compare":[{"key":"YQ==","target":"CREATE","createRevision":"2"}],"success":[{"requestPut":{"key":"Yw=="}}]}"""),
        ("kv/deleterange", """{"key":"YQ==","prev_kv":true}"""),
        ("kv/compaction", """{"revision":4}"""),
        ("kv/range", """{"key":"YQ==","revision":2}"""),
        ("kv/range", ""),
        ("kv/put", """{"key":"YQ==","lease":"7"}"""),
        ("lease/grant", """{"ID":7,"TTL":3600}"""),
        ("lease/grant", """{"ID":"7","TTL":"3600"}"""),
        ("kv/lease/leases", "{}"),
        ("lease/timetolive", """{"ID":8}"""),
        ("lock/lock", """{"name":"bA==","lease":7}"""),
        ("lock/unlock", """{"key":"bC83"}"""),
        ("election/leader", """{"name":"ZQ=="}"""),
        ("election/campaign", """{"name":"ZQ==","lease":7,"value":"MQ=="}"""),
        ("election/proclaim", """{"leader":{"name":"ZQ==","key":"ZS83","rev":9,"lease":7},"value":"Mg=="}"""),
        ("election/proclaim", """{"leader":{"name":"ZQ==","key":"ZS83","rev":8,"lease":7},"value":"Mw=="}"""),
        ("election/leader", """{"name":"ZQ=="}"""),
        ("election/resign", "{}"),
        ("kv/lease/revoke", """{"ID":8}"""),
        ("lease/grant", """{"ID":7587862072907233541,"TTL":3600}"""),
        ("auth/enable", "{}"),
        ("auth/authenticate", """{"name":"root","password":"x"}"""),
        ("auth/user/get", """{"name":"nobody"}"""),
        ("auth/role/get", """{"role":"none"}"""),
        ("auth/role/add", """{"name":"app"}"""),
        ("auth/role/grant", """{"name":"app","perm":{"permType":"READWRITE","key":"YQ==","range_end":"Yg=="}}"""),
        ("auth/role/get", """{"role":"app"}"""),
        ("auth/user/add", """{"name":"alice","options":{"no_password":true}}"""),
        ("auth/user/grant", """{"user":"alice","role":"app"}"""),
        ("auth/user/get", """{"name":"alice"}"""),
        ("auth/user/list", "{}"),
        ("cluster/member/add", "{}"),
        ("cluster/member/update", """{"ID":7,"peerURLs":["http://127.0.0.1:1"]}"""),
        ("maintenance/transfer-leadership", """{"targetID":"7"}"""),
    ];

    private static readonly (string Path, string Body, int Lines)[] s_streams =
    [
        ("watch", """{"create_request":{"key":"ZS83","start_revision":9,"prev_kv":true}}""", 2),
        ("watch", """{"create_request":{"key":"YQ==","start_revision":2}}""", 2),
        ("lease/keepalive", """{"ID":7}""", 1),
        ("election/observe", """{"name":"ZQ=="}""", 1),
    ];

    private static readonly string[] s_malformed =
    [
        "{",
        "hello",
        "[]",
        "null",
        """{"key":"YQ==",}""",
        """{"key":"!"}""",
        """{"key":7}""",
        """{"limit":1e99}""",
        """{"limit":"99999999999999999999"}""",
        """{"key":"\ud800"}""",
        """{"\ud800":1}""",
        """{"limit":""",
        " ",
    ];

    [Fact, Trait("Stage", "long")]
    public async Task Answers_as_the_gateway_of_etcd()
    {
        await using EtcdServer etcd = await EtcdServer.StartAsync();
        await using TestCluster cluster = await TestCluster.StartAsync(1);
        using HttpClient theirs = new() { BaseAddress = etcd.Url };
        using HttpClient ours = new() { BaseAddress = cluster.Nodes[0].Url };
        foreach (var (path, body) in s_calls)
            Assert.Equal((await PostAsync(theirs, path, body)).Answer, (await PostAsync(ours, path, body)).Answer);

        foreach (var (path, body, lines) in s_streams)
            Assert.Equal(await StreamAsync(theirs, path, body, lines), await StreamAsync(ours, path, body, lines));

        Assert.Matches("\"ID\":\"8\"}\n.*\"TTL\":\"3600\"", await StreamAsync(ours, "lease/keepalive", """{"ID":8} {"ID":7}""", 2));
        foreach (string body in (string[])["{", "{} 7", """{"create_request":{"key":"!"}}"""])
            await ExpectRefusalAsync(ours, "watch", body, 400, "code=3");
        foreach (string body in s_malformed)
            await ExpectRefusalAsync(ours, "kv/range", body, 400, "code=3");
        await ExpectRefusalAsync(ours, "cluster/member/promote", "{}", 404, "code=5");
        await ExpectRefusalAsync(ours, "cluster/member/remove", "{}", 404, "code=5");

        // Patroni 3.0 reads only this field, which newer gateways leave out.
        using HttpResponseMessage refused = await ours.PostAsync("/v3/kv/range", new StringContent("{}"));
        Assert.Equal("etcdserver: key is not provided", (string?)JsonNode.Parse(await refused.Content.ReadAsStringAsync())!["error"]);
    }

    /// <summary>Patroni renews its lease with the token that it has, and does not log in again when that is refused.</summary>
    [Fact, Trait("Stage", "long")]
    public async Task A_token_stays_good_on_a_connection_that_has_used_it()
    {
        await using TestCluster cluster = await TestCluster.StartAsync(1, 1, "--token-ttl", "3");
        using HttpClient http = new() { BaseAddress = cluster.Nodes[0].Url };
        await PostAsync(http, "auth/user/add", """{"name":"root","password":"secret"}""");
        await PostAsync(http, "auth/user/grant", """{"user":"root","role":"root"}""");
        await PostAsync(http, "auth/enable", "{}");
        string token = (string)
            JsonNode.Parse((await PostAsync(http, "auth/authenticate", """{"name":"root","password":"secret"}""")).Answer)!["token"]!;
        http.DefaultRequestHeaders.TryAddWithoutValidation("Authorization", token);
        Assert.Equal(200, (await PostAsync(http, "lease/grant", """{"ID":7,"TTL":3600}""")).Status);

        await Wait.UntilAsync("a new connection is refused", async () =>
        {
            using HttpClient other = new() { BaseAddress = http.BaseAddress };
            other.DefaultRequestHeaders.TryAddWithoutValidation("Authorization", token);
            return (await PostAsync(other, "lease/leases", "{}")).Status == 401;
        });
        Assert.Contains("\"TTL\":\"3600\"", (await PostAsync(http, "lease/keepalive", """{"ID":7}""")).Answer, StringComparison.Ordinal);
    }

    private static async Task<string> StreamAsync(HttpClient http, string path, string body, int lines)
    {
        using HttpRequestMessage request = new(HttpMethod.Post, $"/v3/{path}") { Content = new StringContent(body) };
        using HttpResponseMessage response = await http.SendAsync(request, HttpCompletionOption.ResponseHeadersRead);
        using StreamReader reader = new(await response.Content.ReadAsStreamAsync());
        List<string> results = [];
        while (results.Count < lines)
        {
            JsonNode result = JsonNode.Parse((await reader.ReadLineAsync().WaitAsync(Wait.Limit))!)!["result"]!;
            result["header"] = result["header"]!["revision"]?.DeepClone();
            results.Add(result.ToJsonString());
        }

        return string.Join('\n', results);
    }

    private static async Task ExpectRefusalAsync(HttpClient http, string path, string body, int status, string text)
    {
        var told = await PostAsync(http, path, body);
        Assert.True(told.Status == status && told.Answer.Contains(text, StringComparison.Ordinal), $"{path} {body}: {told}");
    }

    /// <summary>
    /// Leaves out ids, terms and the revision of an Auth call. Only the code and message of an error are kept, because its other fields
    /// differ between builds of etcd.
    /// </summary>
    private static async Task<(int Status, string Answer)> PostAsync(HttpClient http, string path, string body)
    {
        using HttpResponseMessage response = await http.PostAsync($"/v3/{path}", new StringContent(body));
        JsonObject answer = JsonNode.Parse(await response.Content.ReadAsStringAsync())!.AsObject();
        if (answer["header"] is { } header)
            answer["header"] = path.StartsWith("auth/", StringComparison.Ordinal) ? null : header["revision"]?.DeepClone();
        string text = response.IsSuccessStatusCode ? answer.ToJsonString() : $"code={answer["code"]} {answer["message"]}";
        return ((int)response.StatusCode, text);
    }
}
