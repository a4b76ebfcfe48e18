using System.Text.Json.Nodes;
using RaftKv.Contracts.Etcd;
using RaftKv.Node.Tests.Etcd;
using RaftKv.Node.Tests.Support;

namespace RaftKv.Node.Tests.RealPrograms;

/// <summary>Three nodes of RaftKv with one shard or <c>SHARDS</c>, or with <c>STORE=etcd</c> three members of etcd. All else is at its default.</summary>
internal sealed class Store
{
    private readonly Scenario _scenario;
    private readonly (Daemon Process, int Port)[] _members;

    private Store(Scenario scenario, (Daemon, int)[] members) => (_scenario, _members) = (scenario, members);

    /// <summary>HOST:PORT of each member, dead or alive.</summary>
    public string[] Addresses => [.. _members.Select(member => $"127.0.0.1:{member.Port}")];

    public string[] Urls => [.. Addresses.Select(address => $"http://{address}")];

    public static bool IsEtcd => Environment.GetEnvironmentVariable("STORE") switch
    {
        null or "" or "raftkv" => false,
        "etcd" => true,
        var other => throw new ArgumentException($"STORE={other}: must be raftkv or etcd"),
    };

    private static string Shards => Environment.GetEnvironmentVariable("SHARDS") is { Length: > 0 } shards ? shards : "1";

    public static async Task<Store> StartAsync(Scenario scenario)
    {
        Func<Member, Member[], string[]> command = IsEtcd ? EtcdCommand : RaftKvCommand;
        Member[] all = [.. Enumerable.Range(1, 3).Select(i => new Member($"n{i}", FreePorts.Next(), FreePorts.Next()))];
        Store store = new(scenario, [.. all.Select(member => (scenario.Start(member.Name, command(member, all)), member.ClientPort))]);
        await store.ServesAsync();
        return store;
    }

    /// <summary>Splits shard 1, which may be the only one. etcd has nothing to split, and shows what a program does without it.</summary>
    public async Task SplitAsync()
    {
        if (IsEtcd) return;
        using HttpClient admin = new(new SocketsHttpHandler { UseProxy = false }) { BaseAddress = new Uri(Urls[0]) };
        JsonNode split = await admin.JsonAsync("POST /v1/admin/shards/1/split", """{"confirm":true}""");
        await _scenario.UntilAsync("a shard has split", async () =>
            (string?)(await admin.JsonAsync($"GET /v1/admin/operations/{split["id"]}"))["state"] == "done");
    }

    /// <summary>Returns as soon as the leader is dead: the election is yet to come. Of several shards it is the sequencer.</summary>
    public async Task KillLeaderAsync()
    {
        Daemon? leader = null;
        await _scenario.UntilAsync("the store's leader is known", async () =>
        {
            foreach (var (process, port) in _members)
            {
                using EtcdClient client = ClientOf(port);
                StatusResponse status = await client.CallAsync<StatusRequest, StatusResponse>("Maintenance", "Status", new());
                if (status.Leader == status.Header.MemberId) leader = process;
            }

            if (!IsEtcd && await Client.GetJsonAsync(new Uri(Urls[0]), "/v1/admin/shards") is var all && all.GetProperty("shards").GetArrayLength() > 2)
            {
                string? sequencer = all.GetProperty("shards")[0].GetProperty("leader").GetString();
                leader = _members.Select(member => member.Process).FirstOrDefault(process => process.Name == sequencer);
            }

            return leader is not null;
        });
        await leader!.KillAsync();
        TestContext.Current.TestOutputHelper?.WriteLine($"the store's leader, {leader.Name}, is killed");
    }

    public Task PutAsync(string key, string value) => _scenario.UntilAsync($"put {key}", async () =>
    {
        using EtcdClient client = LivingClient();
        PutRequest put = new() { Key = EtcdClient.Bytes(key), Value = EtcdClient.Bytes(value) };
        await client.CallAsync<PutRequest, PutResponse>("KV", "Put", put);
        return true;
    });

    /// <summary>Deletes the keys below <c>folder/</c>.</summary>
    public Task DeleteBelowAsync(string folder) => _scenario.UntilAsync($"delete {folder}/", async () =>
    {
        using EtcdClient client = LivingClient();
        DeleteRangeRequest delete = new() { Key = EtcdClient.Bytes(folder + "/"), RangeEnd = EtcdClient.Bytes(folder + "0") };
        await client.CallAsync<DeleteRangeRequest, DeleteRangeResponse>("KV", "DeleteRange", delete);
        return true;
    });

    private Task ServesAsync() => _scenario.UntilAsync("the store serves", async () =>
    {
        foreach (var (_, port) in _members)
        {
            using EtcdClient client = ClientOf(port);
            await client.CallAsync<RangeRequest, RangeResponse>("KV", "Range", new() { Key = EtcdClient.Bytes("any") });
        }

        return true;
    });

    private EtcdClient LivingClient() => ClientOf(_members.First(member => !member.Process.WasKilled).Port);

    private static EtcdClient ClientOf(int port) => new(new Uri($"http://127.0.0.1:{port}"));

    private static string[] RaftKvCommand(Member member, Member[] all) =>
    [
        NodeUnderTest.Program, "--name", member.Name, "--data-dir", member.Name, "--initial-shards", Shards,
        "--listen-client", $"127.0.0.1:{member.ClientPort}", "--listen-peer", $"127.0.0.1:{member.PeerPort}",
        "--initial-cluster", string.Join(',', all.Select(one => $"{one.Name}=127.0.0.1:{one.PeerPort}")),
    ];

    private static string[] EtcdCommand(Member member, Member[] all) =>
    [
        Prerequisites.Program("etcd", "etcd-server"), "--name", member.Name, "--data-dir", member.Name,
        "--listen-client-urls", $"http://127.0.0.1:{member.ClientPort}", "--advertise-client-urls", $"http://127.0.0.1:{member.ClientPort}",
        "--listen-peer-urls", $"http://127.0.0.1:{member.PeerPort}", "--initial-advertise-peer-urls", $"http://127.0.0.1:{member.PeerPort}",
        "--initial-cluster", string.Join(',', all.Select(one => $"{one.Name}=http://127.0.0.1:{one.PeerPort}")),
    ];

    private sealed record Member(string Name, int ClientPort, int PeerPort);
}
