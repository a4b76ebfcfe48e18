using System.Runtime.CompilerServices;
using System.Text;
using Google.Protobuf;
using Google.Protobuf.Reflection;
using RaftKv.Contracts;
using RaftKv.Contracts.Etcd;
using RaftKv.Kv;
using RaftKv.Node.Calls;
using RaftKv.Node.Etcd;
using RaftKv.Node.Host;
using RaftKv.Node.Http;
using RaftKv.Node.Options;
using RaftKv.Node.Tests.Support;
using static RaftKv.Node.Tests.Direct.DirectNode;
using Exchange = RaftKv.Node.Tests.Support.RawHttp2.Exchange;

namespace RaftKv.Node.Tests.Api;

/// <summary>No call gets past <see cref="Access"/>. The node runs in this process, because no option installs another one.</summary>
public sealed class AccessTests(AccessTests.GuardedNode node) : IClassFixture<AccessTests.GuardedNode>
{
    private const string Denial = "denied by the test";

    /// <summary>Every request of etcd's API takes the members that it knows.</summary>
    private const string EtcdJson =
        """{"key":"aw==","name":"aw==","TTL":5,"ID":1,"lease":1,"create_request":{"key":"aw=="},"leader":{"key":"aw==","rev":1}}""";

    private static readonly string[] s_probes = ["GET /livez", "GET /readyz", "GET /health", "GET /version"];
    private static readonly string[] s_descriptions = ["GET /v1/shards", "GET /v1/nodes", "GET /v1/status", "GET /v1/limits", "GET /openapi/v1.json"];

    /// <summary>These answer every caller with the same error.</summary>
    private static readonly string[] s_refusedAnyway =
    [
        "MemberAdd", "MemberUpdate", "MemberPromote", "Snapshot", "Downgrade", "AuthEnable", "Authenticate", "UserAdd", "RoleAdd", "UserGet",
        "UserDelete", "UserChangePassword", "UserGrantRole", "UserRevokeRole", "RoleGet", "RoleDelete", "RoleGrantPermission", "RoleRevokePermission",
    ];

    private static readonly Dictionary<string, string> s_bodies = new()
    {
        ["/v1/batch"] = """{"operations":[{"op":"get","key":"k"}]}""",
        ["/v1/txn"] = """{"then":[{"op":"put","key":"k","value":"v"}]}""",
        ["/v1/leases"] = """{"ttl":5}""",
        ["/v1/admin/shards/{id}/move"] = """{"from":"n1","to":"n2"}""",
        ["/v1/admin/config"] = """{"balance":false}""",
        ["/debug/log-level"] = """{"level":"error"}""",
    };

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void Every_route_asks_but_for_the_probes(bool mayDescribe)
    {
        node.Denies = (action, _) => !mayDescribe || action != AccessAction.Describe;
        IEnumerable<string> served =
            from route in Route.All
            where !route.Template.Contains("{method}", StringComparison.Ordinal)
            from method in route.Allow.Split(", ").Except(["HEAD"])
            where !IsDenied($"{method} {TargetOf(route, method)}", method is "GET" or "DELETE" ? null : s_bodies.GetValueOrDefault(route.Template, "{}"))
            select $"{method} {route.Template}";
        Assert.Equal(s_probes.Concat(mayDescribe ? s_descriptions : []).Order(), served.Order());
    }

    [Theory]
    [InlineData("GET /v1/kv?countOnly", null)]
    [InlineData("GET /v1/kv?key64=aw", null)]
    [InlineData("GET /v1/locks/k?observe", null)]
    [InlineData("GET /v1/admin/operations?source=node", null)]
    [InlineData("POST /v1/admin/nodes/n1/drain", """{"dryRun":true}""")]
    [InlineData("POST /v1/admin/shards/1/transfer-leader", """{"dryRun":true}""")]
    [InlineData("POST /v3/maintenance/alarm", """{"action":"ACTIVATE","alarm":"NOSPACE"}""")]
    [InlineData("POST /v3/kv/range", """{"key":"aw==","range_end":"AA=="}""")]
    [InlineData("POST /v3/kv/range", """{"key":"aw==","range_end":"AA==","sort_target":"CREATE","sort_order":"ASCEND","limit":1}""")]
    public void The_other_forms_of_a_call_ask_too(string line, string? body)
    {
        node.Denies = (action, _) => action != AccessAction.Describe;
        Assert.True(IsDenied(line, body));
    }

    [Theory]
    [InlineData(false, false)]
    [InlineData(false, true)]
    [InlineData(true, false)]
    public void Every_method_of_etcds_API_asks_unless_it_is_refused_anyway(bool isJson, bool mayDescribe)
    {
        node.Denies = (action, _) => !mayDescribe || action != AccessAction.Describe;
        List<string> served = [], refused = [];
        foreach (EtcdMethod method in AllMethods().Where(method => !isJson || method.JsonPath is not null))
        {
            string json = EtcdJson.Replace("\"ID\":1", method.Name == "MemberRemove" ? $"\"ID\":\"{NodeIdentity.IdOf("n1")}\"" : "\"ID\":1", StringComparison.Ordinal);
            Exchange answer = isJson
                ? Ask($"POST {method.JsonPath}", Encoding.UTF8.GetBytes(json))
                : Ask($"POST /{method.Service}/{method.Name}", Framed(RequestOf(method, json)), AsGrpc);
            bool isError = answer.Status != 200 || answer.Headers.GetValueOrDefault("grpc-status", "0") != "0";
            if (!Shows(answer)) (isError ? refused : served).Add(method.Name);
        }

        Assert.Equal(s_refusedAnyway.Order(), refused.Order());
        Assert.Equal(mayDescribe ? ["Alarm", "AuthStatus", "MemberList", "Status"] : ["AuthStatus"], served.Order());
    }

    [Theory]
    [InlineData("grpc.reflection.v1.ServerReflection/ServerReflectionInfo", true)]
    [InlineData("grpc.reflection.v1alpha.ServerReflection/ServerReflectionInfo", true)]
    [InlineData("grpc.health.v1.Health/Check", false)]
    public void Reflection_asks_and_the_health_service_is_a_probe(string method, bool asks)
    {
        node.Denies = (_, _) => true;
        Assert.Equal(asks, Shows(Ask($"POST /{method}", new byte[5], AsGrpc)));
    }

    [Fact]
    public async Task The_direct_path_asks_with_the_keys_of_each_call()
    {
        ByteString key = ByteString.CopyFromUtf8("direct");
        (string Line, byte[]? Body, (string, string)[] Headers)[] calls =
        [
            ("GET /v1/kv/direct", null, []),
            ("DELETE /v1/kv/direct", null, []),
            ("POST /etcdserverpb.KV/Range", Framed(new RangeRequest { Key = key }), [AsGrpc]),
            ("POST /etcdserverpb.KV/Range", Framed(new RangeRequest { Key = key, RangeEnd = ByteString.CopyFrom(0) }), [AsGrpc]),
            ("POST /etcdserverpb.KV/DeleteRange", Framed(new DeleteRangeRequest { Key = key }), [AsGrpc]),
            ("POST /etcdserverpb.KV/Put", Framed(new PutRequest { Key = key }), [AsGrpc]),
            ("PUT /v1/kv/direct", [1], []),
        ];
        node.Denies = (_, keys) => keys.Ranges().Any(range => range.Contains(key.Span));
        Assert.All(calls, call => Assert.True(Shows(Ask(call.Line, call.Body, call.Headers))));

        node.Denies = (_, _) => false;
        Assert.Equal(404, Ask("GET /v1/kv/direct", null).Status);
        int before = await CountDirectAsync();
        Assert.All(calls, call => Assert.False(Shows(Ask(call.Line, call.Body, call.Headers))));
        Assert.Equal(before + calls.Length, await CountDirectAsync());
    }

    /// <summary>Watches that arrive together share one question to their shard.</summary>
    [Fact]
    public void A_watch_that_is_created_with_another_asks_too()
    {
        node.Denies = (_, keys) => keys.Ranges().Any(range => range.Contains("b"u8));
        Assert.True(IsDenied("POST /v3/watch", """{"create_request":{"key":"YQ=="}}{"create_request":{"key":"Yg=="}}"""));
    }

    private static string TargetOf(Route route, string method) => route.Template
        .Replace("{key}", "k", StringComparison.Ordinal).Replace("{id}", "1", StringComparison.Ordinal).Replace("{name}", "n1", StringComparison.Ordinal)
        + (route.Template, method) switch
        {
            ("/v1/kv", not "GET") => "?key64=aw",
            ("/v1/locks/{name}" or "/v1/elections/{name}", "POST") => "?lease=1",
            ("/v1/locks/{name}" or "/v1/elections/{name}", not "GET") => "?lease=1&token=1",
            _ => "",
        };

    /// <summary>Only the names are read, so the classes that answer are blank.</summary>
    private static IReadOnlyList<EtcdMethod> AllMethods()
    {
        return new EtcdMethods(
            Limits.Default, Blank<KvCalls>(), Blank<ClusterCalls>(), Blank<MaintenanceCalls>(), Blank<AuthCalls>(), null!, Blank<LeaseCalls>(),
            Blank<LockCalls>(), null!).All;

        static T Blank<T>() => (T)RuntimeHelpers.GetUninitializedObject(typeof(T));
    }

    private static IMessage RequestOf(EtcdMethod method, string json)
    {
        MessageDescriptor type = ((IMessage)Activator.CreateInstance(method.GetType().GenericTypeArguments[0])!).Descriptor;
        return new JsonParser(JsonParser.Settings.Default.WithIgnoreUnknownFields(true)).Parse(json, type);
    }

    private static bool Shows(Exchange answer) =>
        (answer.Headers.GetValueOrDefault("grpc-message") + Encoding.Latin1.GetString([.. answer.Body])).Contains(Denial, StringComparison.Ordinal);

    private bool IsDenied(string line, string? body) => Shows(Ask(line, body is null ? null : Encoding.UTF8.GetBytes(body)));

    /// <summary>A stream of watches stays open after a denial.</summary>
    private Exchange Ask(string line, byte[]? body, params (string, string)[] headers)
    {
        using RawHttp2 client = new(node.Port, streamWindow: Limits.Mebi);
        Exchange exchange = client.Ask(line, body, headers);
        client.ReadUntil(() => exchange.HasEnded || Shows(exchange));
        return exchange;
    }

    private async Task<int> CountDirectAsync()
    {
        string[] lines = (await RawHttp.OnceAsync(node.Port, "GET", "/metrics")).Text.Split('\n');
        string line = lines.Single(line => line.StartsWith("raftkv_server_requests_direct_total ", StringComparison.Ordinal));
        return int.Parse(line.Split(' ')[1], System.Globalization.CultureInfo.InvariantCulture);
    }

    public sealed class GuardedNode : IAsyncLifetime
    {
        private readonly DirectoryInfo _directory = Directory.CreateTempSubdirectory("raftkv-access-");
        private readonly CancellationTokenSource _stop = new();
        private Task _served = Task.CompletedTask;

        internal int Port { get; } = FreePorts.Next();

        internal Func<AccessAction, Footprint, bool> Denies { get; set; } = (_, _) => false;

        public async ValueTask InitializeAsync()
        {
            string peer = $"127.0.0.1:{FreePorts.Next()}";
            string[] arguments =
            [
                "--name", "n1", "--data-dir", Path.Combine(_directory.FullName, "n1"), "--listen-client", $"127.0.0.1:{Port}", "--listen-peer", peer,
                "--initial-cluster", $"n1={peer}", "--initial-shards", "1", "--log-level", "error",
            ];
            _served = Program.ServeAsync(OptionParser.Parse(arguments, _ => null)!, new DenyingAccess(this), () => { }, _stop.Token);
            await Wait.UntilAsync("the node to be ready", async () =>
            {
                if (_served.IsCompleted) await _served;
                return (await RawHttp.OnceAsync(Port, "GET", "/readyz")).Status == 200;
            });
        }

        public async ValueTask DisposeAsync()
        {
            await _stop.CancelAsync();
            await _served;
            _stop.Dispose();
            _directory.Delete(recursive: true);
        }
    }

    private sealed class DenyingAccess(GuardedNode node) : Access
    {
        protected override void Authorize(Identity identity, AccessAction action, in Footprint keys)
        {
            if (node.Denies(action, keys)) throw new ApiException(ErrorCode.ChangeRefused, Denial);
        }
    }
}
