using System.Net.Security;
using System.Net.Sockets;
using System.Security.Authentication;
using System.Security.Cryptography.X509Certificates;
using System.Text;
using System.Text.Json;
using RaftKv.Contracts.Tls;
using RaftKv.Node.Tests.Security;
using RaftKv.Node.Tests.Support;

namespace RaftKv.Node.Tests.Starting;

/// <summary>Real nodes that are started with etcd's flags, and with certificates that name hosts instead of nodes.</summary>
public sealed class EtcdModeTests : IAsyncDisposable
{
    private const string OwnHost = "subjectAltName=IP:127.0.0.1";

    private readonly TestCluster _cluster = TestCluster.Make(2);
    private readonly OpenSsl _ssl = new();

    public EtcdModeTests()
    {
        _ssl.Make("ca", issuer: null, "/CN=etcd-ca", OpenSsl.Authority);
        _ssl.Make("member", "ca", "/CN=member", OwnHost);
        _ssl.Make("root", "ca", "/CN=root", "extendedKeyUsage=clientAuth");
    }

    private NodeUnderTest N1 => _cluster.Nodes[0];

    private NodeUnderTest N2 => _cluster.Nodes[1];

    public async ValueTask DisposeAsync()
    {
        await _cluster.DisposeAsync();
        _ssl.Dispose();
    }

    [Fact]
    public Task The_example_of_the_manual_prints_what_it_shows() =>
        DocumentExamples.CheckAsync(
            "docs/operating/etcd-operators.md",
            words => Programs.RunAsync([NodeUnderTest.Program, .. words[1..]]),
            mask: text => text
        );

    [Fact]
    public async Task A_link_named_etcd_serves_TLS_plain_text_and_probes_on_their_own_ports_and_tells_systemd()
    {
        (int secure, int metrics, int secureMetrics) = (FreePorts.Next(), FreePorts.Next(), FreePorts.Next());
        using Socket systemd = new(AddressFamily.Unix, SocketType.Dgram, ProtocolType.Unspecified);
        systemd.Bind(new UnixDomainSocketEndPoint(_ssl["notify"]));
        File.CreateSymbolicLink(_ssl["etcd"], NodeUnderTest.Program);
        N1.Start(
            before: ["env", $"NOTIFY_SOCKET={_ssl["notify"]}", "ETCD_AUTO_COMPACTION_RETENTION=2", "ETCD_QUOTA_BACKEND_BYTES=8"],
            arguments:
            [
                .. FlagsOf(N1, "member"),
                $"--listen-client-urls=https://127.0.0.1:{secure},{N1.Url}",
                "--tls-min-version=TLS1.3",
                $"--listen-metrics-urls=http://127.0.0.1:{metrics},https://127.0.0.1:{secureMetrics}",
                $"--cert-file={_ssl["member.crt"]}",
                $"--key-file={_ssl["member.key"]}",
                $"--trusted-ca-file={_ssl["ca.crt"]}",
                $"--log-outputs={_ssl["etcd.log"]}",
            ],
            program: _ssl["etcd"]
        );
        byte[] notice = new byte[64];
        Assert.Equal("READY=1", Encoding.ASCII.GetString(notice, 0, await systemd.ReceiveAsync(notice).WaitAsync(Wait.Limit)));
        await N1.SaysAsync("ETCD_QUOTA_BACKEND_BYTES is ignored");
        Assert.Contains("ETCD_QUOTA_BACKEND_BYTES is ignored", await File.ReadAllTextAsync(_ssl["etcd.log"]), StringComparison.Ordinal);
        File.Move(_ssl["etcd.log"], _ssl["etcd.log.1"]);
        await RawHttp.OnceAsync(N1.ClientPort, "PUT", "/debug/log-level", """{"level":"information"}"""u8.ToArray());
        await N1.SaysAsync("The log level changes");
        Assert.Contains("The log level changes", await File.ReadAllTextAsync(_ssl["etcd.log"]), StringComparison.Ordinal);
        await SettingIsAsync("historyMillis", 7_200_000);
        Assert.Equal(1, (await N1.DoAsync("GET /v1/shards")).Json.GetProperty("shards").GetArrayLength());
        Assert.Equal((401, 200), (await StatusAsync(certificate: null), await StatusAsync("root")));
#pragma warning disable CA5398 // The test asks for the version that the node must refuse.
        Assert.NotNull(await Record.ExceptionAsync(() => StatusAsync("root", SslProtocols.Tls12)));
#pragma warning restore CA5398

        // As in etcd, a common name is no user unless --client-cert-auth is given.
        await N1.DoAsync("POST /v1/admin/users", """{"name":"root","password":"secret"}""");
        await N1.DoAsync("POST /v1/admin/users/root/grant", """{"role":"root"}""");
        await N1.DoAsync("PATCH /v1/admin/auth", """{"enabled":true}""");
        Assert.Equal(401, await StatusAsync("root"));
        foreach (string path in (string[])["/metrics", "/livez", "/readyz", "/health?serializable=true"])
            Assert.Equal(200, (await RawHttp.OnceAsync(metrics, "GET", path)).Status);
        foreach (string path in (string[])["/v1/kv/a", "/v1/status", "/debug/options", "/ui/"])
            Assert.Contains("this port serves only", (await RawHttp.OnceAsync(metrics, "GET", path)).Text, StringComparison.Ordinal);

        // Over https, a scraper needs a certificate of the trusted CA, but no user.
        _ssl.Make("stranger", issuer: null, "/CN=root");
        Assert.Equal((200, 401, 401), (await ScrapeAsync("member"), await ScrapeAsync(certificate: null), await ScrapeAsync("stranger")));
        Assert.Equal((200, 404), (await ScrapeAsync(certificate: null, "/readyz"), await ScrapeAsync("root", "/v1/status")));
        Assert.Equal(400, (await RawHttp.OnceAsync(secureMetrics, "GET", "/metrics")).Status);

        async Task<int> ScrapeAsync(string? certificate, string path = "/metrics")
        {
            using RawHttp connection = new(new RawSocket(secureMetrics, TlsOf(certificate)));
            return (await connection.SendAsync("GET", path)).Status;
        }

        async Task<int> StatusAsync(string? certificate, SslProtocols protocols = SslProtocols.None)
        {
            SslClientAuthenticationOptions tls = TlsOf(certificate);
            tls.EnabledSslProtocols = protocols;
            using RawHttp connection = new(new RawSocket(secure, tls));
            return (await connection.SendAsync("GET", "/v1/status")).Status;
        }
    }

    [Fact, Trait("Stage", "long")]
    public async Task Listing_the_members_needs_a_valid_certificate_but_no_user()
    {
        int secure = FreePorts.Next();
        _ssl.Make("stolen", "ca", "/CN=stolen", "extendedKeyUsage=clientAuth");
        N1.Start(
            arguments:
            [
                "etcd",
                .. FlagsOf(N1, "member"),
                $"--listen-client-urls=https://127.0.0.1:{secure},{N1.Url}",
                "--client-cert-auth",
                $"--cert-file={_ssl["member.crt"]}",
                $"--key-file={_ssl["member.key"]}",
                $"--trusted-ca-file={_ssl["ca.crt"]}",
            ]
        );
        await N1.WaitReadyAsync();
        using X509Certificate2 stolen = X509CertificateLoader.LoadCertificateFromFile(_ssl["stolen.crt"]);
        await N1.DoAsync($"PUT /v1/admin/auth/revoked/{ShownCertificate.KeyIdOf(stolen)}");
        await N1.DoAsync("POST /v1/admin/users", """{"name":"root","password":"secret"}""");
        await N1.DoAsync("POST /v1/admin/users/root/grant", """{"role":"root"}""");
        await N1.DoAsync("PATCH /v1/admin/auth", """{"enabled":true}""");

        Assert.Equal(200, (await RawHttp.OnceAsync(N1.ClientPort, "POST", "/v3/cluster/member/list", "{}"u8.ToArray())).Status);
        Assert.Equal((200, 403), (await StatusAsync("list", "member"), await StatusAsync("remove", "member")));
        Assert.Equal((401, 401), (await StatusAsync("list", certificate: null), await StatusAsync("list", "stolen")));

        async Task<int> StatusAsync(string call, string? certificate)
        {
            using RawHttp connection = new(new RawSocket(secure, TlsOf(certificate)));
            return (await connection.SendAsync("POST", $"/v3/cluster/member/{call}", "{}"u8.ToArray())).Status;
        }
    }

    [Fact, Trait("Stage", "long")]
    public async Task The_replicas_follow_a_member_that_joins_and_is_removed()
    {
        _ssl.Make("named", "ca", "/CN=member", "subjectAltName=DNS:nowhere.invalid,DNS:localhost");
        N1.Start(arguments: ["etcd", .. FlagsOf(N1, "member"), "--peer-cert-allowed-cn=member"]);
        await N1.WaitReadyAsync();
        await SettingIsAsync("historyMillis", 0);
        N2.Start(arguments: ["etcd", .. FlagsOf(N2, "named"), .. JoiningFlags("localhost")]);
        await SettingIsAsync("replicas", 2);
        await Wait.UntilAsync("n2 votes", async () =>
            (await N1.DoAsync("GET /v1/shards"))
                .Json.GetProperty("shards")[0]
                .GetProperty("replicas")
                .EnumerateArray()
                .Count(replica => replica.GetProperty("role").GetString() == "voter") == 2
        );

        // The controller may not have heard of the new voter yet.
        await Wait.UntilAsync("n2 may be removed", async () => (await N1.AskAsync("POST /v1/admin/nodes/n2/remove", "{}")).Status == 200);
        await SettingIsAsync("replicas", 1);
        Assert.Equal(0, await N2.WaitForExitAsync());
    }

    /// <param name="ofFounder">The extension of the founder's certificate.</param>
    [Theory, Trait("Stage", "long")]
    [InlineData(OwnHost, "subjectAltName=IP:192.0.2.1", "--pre-vote", "does not name 127.0.0.1, where it comes from")]
    [InlineData(OwnHost, "extendedKeyUsage=serverAuth", "--pre-vote", "has a key usage that forbids this use")]
    [InlineData(OwnHost, OwnHost, "--peer-cert-allowed-cn=founder", "has none of the common names")]
    [InlineData(OwnHost, OwnHost, "--peer-cert-allowed-hostname=localhost", "is valid for none of the hosts")]
    [InlineData("subjectAltName=IP:192.0.2.1", OwnHost, "--pre-vote", "the certificate 'founder' is not valid for 127.0.0.1")]
    public async Task A_peer_that_etcd_would_refuse_cannot_join(string ofFounder, string ofJoiner, string flag, string reason)
    {
        _ssl.Make("founder", "ca", "/CN=founder", ofFounder);
        _ssl.Make("joiner", "ca", "/CN=joiner", ofJoiner);
        N1.Start(arguments: ["etcd", .. FlagsOf(N1, "founder"), flag]);
        N2.Start(arguments: ["etcd", .. FlagsOf(N2, "joiner"), .. JoiningFlags("127.0.0.1")]);
        await N2.SaysAsync(reason);
        Assert.DoesNotContain("n2", (await N1.DoAsync("GET /v1/nodes")).Text, StringComparison.Ordinal);
    }

    private string[] FlagsOf(NodeUnderTest node, string certificate) =>
        [
            "--name",
            node.Name,
            "--data-dir",
            node.Directory,
            $"--listen-client-urls={node.Url}",
            $"--listen-peer-urls=https://127.0.0.1:{node.PeerPort}",
            $"--peer-trusted-ca-file={_ssl["ca.crt"]}",
            $"--peer-cert-file={_ssl[$"{certificate}.crt"]}",
            $"--peer-key-file={_ssl[$"{certificate}.key"]}",
        ];

    private string[] JoiningFlags(string host) =>
        [
            "--initial-cluster-state=existing",
            $"--initial-advertise-peer-urls=https://{host}:{N2.PeerPort}",
            $"--initial-cluster=n1=https://127.0.0.1:{N1.PeerPort},n2=https://{host}:{N2.PeerPort}",
        ];

    private SslClientAuthenticationOptions TlsOf(string? certificate)
    {
        if (certificate is null)
            return RawSocket.Tls(_ssl["ca.crt"]);
        foreach (string kind in (string[])["crt", "key"])
            File.Copy(_ssl[$"{certificate}.{kind}"], _ssl[$"tls.{kind}"], overwrite: true);
        return RawSocket.Tls(_ssl["ca.crt"], _ssl[""]);
    }

    private Task SettingIsAsync(string name, long expected) =>
        Wait.UntilAsync(
            $"{name} is {expected}",
            async () =>
                await N1.AskAsync("GET /v1/admin/config") is { Status: 200, Json: JsonElement json }
                && json.GetProperty(name).GetInt64() == expected,
            () => $"{N1.Output}\n{N2.Output}"
        );
}
