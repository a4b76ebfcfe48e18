using System.Net;
using System.Text.Json;
using RaftKv.Node.Tests.Support;

namespace RaftKv.Node.Tests.Cluster;

/// <summary>Crosses which of three real volumes are full with each remedy of the manual. A node that exits fails the test.</summary>
public sealed class FullDiskRemedyTests
{
    private const int VolumeMebibytes = 512;
    private const int FloorMebibytes = 128;
    private const int StoredMebibytes = FloorMebibytes + 32;
    private const int ValuesPerMebibyte = 4;
    private static readonly string[] s_options = ["--time-scale-percent", "50"];

    /// <summary>The manual promises that puts work again within about a minute.</summary>
    private static readonly TimeSpan s_promisedWait = TimeSpan.FromSeconds(75);

    private readonly Dictionary<NodeUnderTest, SmallDisk> _disks = [];
    private readonly Dictionary<int, bool> _mustExist = [];
    private TestCluster _cluster = null!;
    private int _nextKey;

    public enum Full
    {
        Leader,
        Follower,
        Two,
        All,
    }

    public enum Remedy
    {
        EnlargeOne,
        AddNode,
        DefragmentAndDelete,
    }

    public static MatrixTheoryData<Full, Remedy> Table => new(Enum.GetValues<Full>(), Enum.GetValues<Remedy>());

    private NodeUnderTest Asked => _cluster.Nodes.First(node => node.IsRunning);

    [Theory(Explicit = true)] // The long stage "faults" runs it.
    [MemberData(nameof(Table))]
    public async Task The_quorum_survives_and_puts_return_once_it_has_free_space(Full which, Remedy remedy)
    {
        // A single shard that is larger than the floor is the hardest to compact.
        await using TestCluster cluster = _cluster = TestCluster.Make(3, remedy == Remedy.DefragmentAndDelete ? 1 : 8, s_options);
        try
        {
            await StartAsync();
            await FillAndRemedyAsync(which, remedy);
        }
        finally
        {
            foreach (NodeUnderTest node in _disks.Keys)
                await node.DisposeAsync();
            foreach (SmallDisk disk in _disks.Values)
                disk.Dispose();
        }
    }

    private async Task FillAndRemedyAsync(Full which, Remedy remedy)
    {
        Assert.Empty(await PutAsync(StoredMebibytes));
        string lease = await Asked.GrantAsync();
        NodeUnderTest leader = await _cluster.LeaderAsync();
        NodeUnderTest[] full = which switch
        {
            Full.Leader => [leader],
            Full.Follower => [_cluster.Others(leader).First()],
            Full.Two => [.. _cluster.Others(leader)],
            _ => _cluster.Nodes,
        };
        await FillAsync(full);
        if (full.Length > 1)
            await ExpectRefusalsAsync(full);
        else
            await ExpectPutsThroughRollingRestartAsync();
        await DeleteAsync([0]);
        await Asked.DoAsync($"POST /v1/leases/{lease}/renew");

        NodeUnderTest[] relieved = await (
            remedy switch
            {
                Remedy.EnlargeOne => EnlargeAsync(full),
                Remedy.AddNode => AddNodeAsync(full),
                _ => DefragmentAndDeleteAsync(full),
            }
        );
        bool isCured = await Wait.ComesTrueAsync(
            async () => !(await Task.WhenAll(relieved.Select(IsFullAsync))).Contains(true) && await FindingsAsync() is [],
            s_promisedWait
        );
        Assert.True(isCured, string.Join('\n', await FindingsAsync()) + await Asked.DiagnoseAsync());
        await Wait.UntilAsync("all puts succeed", async () => await PutAsync(mebibytes: 4) is []);
        await CheckKeysAsync();
    }

    private async Task StartAsync()
    {
        foreach (NodeUnderTest node in _cluster.Nodes)
        {
            _disks[node] = new SmallDisk(node.Directory, VolumeMebibytes);
            node.Start();
        }

        await _cluster.WaitReadyAsync();
    }

    /// <summary>
    /// A full node frees space, so the ballast grows until the node would be full even if it kept nothing but the values themselves.
    /// </summary>
    private Task FillAsync(NodeUnderTest[] nodes) =>
        Task.WhenAll(nodes.Select(node => Wait.UntilAsync($"{node.Name} stays full", async () =>
                {
                    const int MissingMebibytes = 32;
                    _disks[node].Leave(FloorMebibytes - MissingMebibytes);
                    long mostFreeMebibytes = VolumeMebibytes - (_disks[node].BallastBytes >> 20) - StoredMebibytes;
                    if (mostFreeMebibytes < FloorMebibytes)
                        return await IsFullAsync(node);
                    await AdvanceLogAsync(node);
                    return false;
                })));

    /// <summary>
    /// An idle node keeps the spare segments of its Raft log until it begins or frees a segment. Deletes reach the log although the disk is
    /// full, so this sends about a MiB of them, for keys that do not exist.
    /// </summary>
    private static async Task AdvanceLogAsync(NodeUnderTest node)
    {
        var operations = Enumerable.Range(0, 256).Select(key => new { op = "delete", key = $"absent-{key}".PadRight(4_000, '-') });
        await node.DoAsync("POST /v1/batch", JsonSerializer.Serialize(new { operations }));
    }

    /// <summary>Offers more than the full disks could hold.</summary>
    private async Task ExpectRefusalsAsync(NodeUnderTest[] full)
    {
        List<string> refusals = await PutAsync(FloorMebibytes);
        Assert.Contains(refusals, detail =>
            detail.StartsWith($"the disks of {string.Join(", ", full.Select(node => node.Name))} are full", StringComparison.Ordinal)
        );
        await Wait.UntilAsync("the full nodes are named", async () =>
            (await FindingsAsync()).Select(text => text.Split(' ')[3]).SequenceEqual(full.Select(node => node.Name))
        );
        await Wait.UntilAsync("etcd's API has an alarm for each", async () =>
            (await (await _cluster.LeaderAsync()).PostAsync("/v3/maintenance/alarm", "{}")).Json.TryGetProperty("alarms", out var alarms)
            && alarms.GetArrayLength() == full.Length
        );
        foreach (NodeUnderTest node in _cluster.Nodes)
        {
            using HttpResponseMessage probe = await Client.Http.GetAsync(new Uri(node.Url, "/health?serializable=true"));
            Assert.Equal(!full.Contains(node), probe.IsSuccessStatusCode);
        }
    }

    private async Task ExpectPutsThroughRollingRestartAsync()
    {
        foreach (NodeUnderTest node in _cluster.Nodes)
        {
            await node.TerminateAsync();
            Assert.Empty(await PutAsync(mebibytes: 2));
            node.Start();
            await node.WaitReadyAsync();
        }

        Assert.Empty(await FindingsAsync());
    }

    private async Task<NodeUnderTest[]> EnlargeAsync(NodeUnderTest[] full)
    {
        _disks[full[0]].Resize(2 * VolumeMebibytes);
        if (full.Length < 3)
            return full[..1];
        await Wait.UntilAsync("the node with free space leads", async () => await _cluster.LeaderAsync() == full[0]);
        await ExpectRefusalsAsync(full[1..]);
        return await EnlargeAsync(full[1..]);
    }

    private async Task<NodeUnderTest[]> AddNodeAsync(NodeUnderTest[] full)
    {
        NodeUnderTest added = _cluster.Outsider("n4", s_options);
        _disks[added] = new SmallDisk(added.Directory, VolumeMebibytes);
        added.Start(arguments: added.Joining(Asked.PeerPort));
        await added.WaitReadyAsync();
        return full;
    }

    private async Task<NodeUnderTest[]> DefragmentAndDeleteAsync(NodeUnderTest[] full)
    {
        foreach (NodeUnderTest node in full)
            Assert.Equal(200, (await node.PostAsync("/v3/maintenance/defragment", "{}")).Status);
        await DeleteAsync(Enumerable.Range(1, _nextKey).Where(key => key % 10 < 4 && _mustExist.GetValueOrDefault(key)));
        return full;
    }

    /// <summary>Returns the details of the refusals.</summary>
    private async Task<List<string>> PutAsync(int mebibytes)
    {
        List<string> refusals = [];
        for (int end = _nextKey + (mebibytes * ValuesPerMebibyte); _nextKey < end; _nextKey++)
        {
            using ByteArrayContent value = new(ValueOf(_nextKey));
            value.Headers.Add("Idempotency-Key", $"put-{_nextKey}"); // Without it, an election leaves a put's outcome unknown.
            using HttpResponseMessage answer = await Client.Http.PutAsync(UrlOf(Asked, _nextKey), value);
            JsonElement body = await Client.ReadJsonAsync(answer);
            Assert.True(answer.StatusCode is HttpStatusCode.OK or HttpStatusCode.InsufficientStorage, body.ToString());
            _mustExist[_nextKey] = answer.IsSuccessStatusCode;
            if (!answer.IsSuccessStatusCode)
                refusals.Add(body.GetProperty("detail").GetString()!);
        }

        return refusals;
    }

    private async Task DeleteAsync(IEnumerable<int> keys)
    {
        foreach (int key in keys)
        {
            using HttpResponseMessage answer = await Client.Http.DeleteAsync(UrlOf(Asked, key));
            Assert.True(answer.IsSuccessStatusCode, await answer.Content.ReadAsStringAsync());
            _mustExist[key] = false;
        }
    }

    private async Task CheckKeysAsync()
    {
        foreach (var (key, mustExist) in _mustExist)
        {
            using HttpResponseMessage answer = await Client.Http.GetAsync(UrlOf(_cluster.Nodes[key % 3], key));
            Assert.Equal(mustExist ? HttpStatusCode.OK : HttpStatusCode.NotFound, answer.StatusCode);
            byte[] value = await answer.Content.ReadAsByteArrayAsync();
            Assert.True(!mustExist || value.AsSpan().SequenceEqual(ValueOf(key)), $"key {key} has another value");
        }
    }

    /// <summary>Returns the texts of the findings that say that puts are refused.</summary>
    private async Task<string[]> FindingsAsync() =>
        [
            .. from finding in (await Client.GetJsonAsync(Asked.Url, "/v1/overview")).GetProperty("findings").EnumerateArray()
            where finding.GetProperty("kind").GetString() == "disk-full"
            select finding.GetProperty("text").GetString()!,
        ];

    private static async Task<bool> IsFullAsync(NodeUnderTest node) =>
        !(await Client.GetJsonAsync(node.Url, "/v1/status")).GetProperty("disk").GetProperty("takesPuts").GetBoolean();

    private static Uri UrlOf(NodeUnderTest node, int key) => new(node.Url, $"/v1/kv/key-{key}");

    private static byte[] ValueOf(int key)
    {
        byte[] value = new byte[(1 << 20) / ValuesPerMebibyte];
        new Random(key).NextBytes(value);
        return value;
    }
}
