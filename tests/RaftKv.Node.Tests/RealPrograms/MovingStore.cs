using System.Globalization;
using System.Text.Json.Nodes;
using RaftKv.Contracts.Etcd;
using RaftKv.Node.Tests.Etcd;

namespace RaftKv.Node.Tests.RealPrograms;

/// <summary>One address, behind which the data moves between etcd and RaftKv as docs/operating/from-etcd.md says.</summary>
internal sealed class MovingStore(Scenario scenario, KubeadmFiles tls)
{
    private readonly string _client = $"127.0.0.1:{FreePorts.Next()}", _peer = $"127.0.0.1:{FreePorts.Next()}";
    private Daemon? _server;

    public string Url => $"https://{_client}";

    private static string Shardctl => ShardctlUnderTest.Program;

    private static string Etcdctl => Prerequisites.Program("etcdctl", "etcd-client");

    public Task StartEtcdAsync(string name = "etcd") => ReplaceAsync(name,
    [
        Prerequisites.Program("etcd", "etcd-server"), .. MemberOptions(name), "--listen-peer-urls", $"http://{_peer}",
        "--listen-client-urls", Url, "--advertise-client-urls", Url, "--client-cert-auth", .. tls.StoreOptions,
    ]);

    public async Task MoveToRaftKvAsync()
    {
        long last = await FreezeAndSaveAsync("etcd.db");
        scenario.Write("plan.json", await scenario.RunAsync(Shardctl, "restore", "plan", "etcd.db", "--continue-at", $"{last}", "--initial-cluster", $"n1={_peer}"));
        await scenario.RunAsync(Shardctl, "restore", "apply", "plan.json", "--name", "n1", "--data-dir", "n1");
        await ReplaceAsync("n1", [NodeUnderTest.Program, "--name", "n1", "--data-dir", "n1", "--listen-client", _client, "--listen-peer", _peer, .. tls.StoreOptions]);
    }

    public async Task RestartAsync()
    {
        await _server!.RestartAsync();
        await ServesAsync();
    }

    /// <summary>Without a freeze, as a nightly job does it.</summary>
    public Task SaveAsync(string file) => scenario.RunAsync([Etcdctl, "--endpoints", Url, .. tls.ToolOptions, "snapshot", "save", file]);

    public async Task MoveToEtcdAsync(string snapshot)
    {
        await scenario.RunAsync(Shardctl, "backup", "to-etcd", snapshot, "reopened.db", "--reopen");
        await scenario.RunAsync([Etcdctl, "snapshot", "restore", "reopened.db", .. MemberOptions("back")]);
        await StartEtcdAsync("back");
    }

    /// <summary>Of RaftKv.</summary>
    public async Task<int> WatchersAsync()
    {
        using HttpClient http = new(new SocketsHttpHandler { UseProxy = false, SslOptions = tls.ClientOptions() });
        return (await http.GetStringAsync($"{Url}/metrics")).Split('\n').Where(line => line.StartsWith("raftkv_watchers", StringComparison.Ordinal))
            .Sum(line => int.Parse(line.Split(' ')[^1], CultureInfo.InvariantCulture));
    }

    private string[] MemberOptions(string name) =>
        ["--name", name, "--data-dir", name, "--initial-cluster", $"{name}=http://{_peer}", "--initial-advertise-peer-urls", $"http://{_peer}"];

    private async Task<long> FreezeAndSaveAsync(string file)
    {
        string frozen = await scenario.RunAsync([Shardctl, "etcd", "freeze", "--from", _client, "-o", "json", .. tls.ToolOptions]);
        await SaveAsync(file);
        return (long)JsonNode.Parse(frozen)!["revision"]!;
    }

    private async Task ReplaceAsync(string name, string[] command)
    {
        if (_server is not null) await _server.KillAsync();
        _server = scenario.Start(name, command);
        await ServesAsync();
    }

    private Task ServesAsync() => scenario.UntilAsync($"{_server!.Name} serves", async () =>
    {
        using EtcdClient client = new(new Uri(Url), tls.ClientOptions());
        await client.CallAsync<RangeRequest, RangeResponse>("KV", "Range", new() { Key = EtcdClient.Bytes("any") });
        return true;
    });
}
