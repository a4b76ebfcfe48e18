using System.Text.Json;
using RaftKv.Node.Tests.Support;

namespace RaftKv.Node.Tests.Cluster;

/// <summary>Rot in a shard store stops the replica that has it, naming the file, and nothing else.</summary>
public sealed class RottenStoreTests
{
    private const int Value = 500_000;

    [Theory, Trait("Stage", "long")]
    [InlineData(false, Explicit = true)]
    [InlineData(true)]
    public async Task A_replica_with_a_rotten_store_stops_and_the_nodes_others_go_on(bool isManifest)
    {
        await using TestCluster cluster = await TestCluster.StartAsync(3, shards: 2);
        NodeUnderTest rotten = cluster.Nodes[0];
        string[] keys = [.. Enumerable.Range(0, 20).Select(i => $"key-{i}")];
        string value = new('v', Value);
        foreach (string key in keys) Assert.Equal(Outcome.Applied, await Client.PutAsync(rotten.Url, key, value));
        await rotten.TerminateAsync(); // A clean stop flushes the stores.
        string store = Directory.GetDirectories(Path.Combine(rotten.Directory, "shards", "1")).Single();
        string file = isManifest
            ? Path.Combine(store, (await File.ReadAllTextAsync(Path.Combine(store, "CURRENT"))).Trim())
            : Directory.GetFiles(store, "*.sst").OrderByDescending(path => new FileInfo(path).Length).First();
        Rot(file, isManifest ? 20 : new FileInfo(file).Length / 2);
        rotten.Start();

        // Stale reads go to the local store and hit the corruption. From then on, other nodes answer them.
        await RepeatUntilStoppedAsync(rotten, keys, ReadStaleAsync);
        JsonElement stopped = (await StoppedAsync(rotten)).Single();
        Assert.Equal(1, stopped.GetProperty("shard").GetInt32());
        Assert.Contains(store, stopped.GetProperty("reason").GetString(), StringComparison.Ordinal);
        Assert.Contains("its store is damaged", rotten.Output, StringComparison.Ordinal);
        Assert.Equal(("r1", 1), (stopped.GetProperty("replicaId").GetString(), (await MetricsText.OfAsync(rotten))["raftkv_replicas_stopped"]));
        foreach (string key in keys) Assert.Equal(value, await Client.GetAsync(rotten.Url, key));
        foreach (string key in keys) Assert.Equal(Outcome.Applied, await Client.PutAsync(rotten.Url, key, "it goes on"));
        Assert.Equal(["2"], (await Client.GetJsonAsync(rotten.Url, "/v1/status")).GetProperty("groups").EnumerateArray().Select(group => group.GetProperty("shard").ToString()));
    }

    [Fact, Trait("Stage", "long")]
    public async Task A_replica_whose_table_files_cannot_be_read_stops_and_the_nodes_others_go_on()
    {
        await using TestCluster cluster = await TestCluster.StartAsync(3, shards: 2);
        NodeUnderTest broken = cluster.Nodes[0];
        string[] keys = [.. Enumerable.Range(0, 20).Select(i => $"key-{i}")];
        string value = new('v', 50_000);
        foreach (string key in keys) Assert.Equal(Outcome.Applied, await Client.PutAsync(broken.Url, key, value));
        foreach (string key in keys) Assert.Equal(value, await Client.GetAsync(broken.Url, key));

        // A flush reads table files too. After a clean restart, none is under way that could fail before a client's read does.
        await broken.TerminateAsync();
        broken.Start();
        await broken.WaitReadyAsync();

        string store = Directory.GetDirectories(Path.Combine(broken.Directory, "shards", "1")).Single();
        string trace = Path.Combine(cluster.DirectoryPath, "strace.txt");
        await Strace.AttachAsync(trace, broken, new FailingCall("pread64", "EIO", 1, Directory.GetFiles(store, "*.sst")));
        await RepeatUntilStoppedAsync(broken, keys, ReadStaleAsync);
        await AssertOnlyShard1StoppedAsync(broken, $"store {store}: (get|scan)", keys);
    }

    // If a compaction cannot read a sector, the next write to the store is refused with the compaction's error.
    [Fact(Explicit = true), Trait("Stage", "long")]
    public async Task A_replica_whose_compaction_cannot_read_stops_and_the_nodes_others_go_on()
    {
        await using TestCluster cluster = await TestCluster.StartAsync(3, 2, "--snapshot-entries", "20", "--catch-up-entries", "0");
        NodeUnderTest broken = cluster.Nodes[0];
        string[] keys = [.. Enumerable.Range(0, 8).Select(i => $"key-{i}")];
        string store = Directory.GetDirectories(Path.Combine(broken.Directory, "shards", "1")).Single();
        string[] tables = [];
        string value = new('v', 2_000); // Values of 2 KiB or more are stored apart from their keys, and compactions skip them.

        // The first table is written when the store is created. It is small and stays in the block cache, so two more are needed.
        for (int round = 0; tables.Length != 3; round++)
        {
            broken.Signal(Posix.Continue);
            foreach (string key in keys) Assert.Equal(Outcome.Applied, await Client.PutAsync(broken.Url, $"{key}-{round}", value));
            await broken.PauseAsync();
            tables = [.. Directory.GetFiles(store, "*.sst").Order(StringComparer.Ordinal)];
        }

        // Only a compaction reads an old table for what the newest has as well.
        string trace = Path.Combine(cluster.DirectoryPath, "strace.txt");
        await Strace.AttachAsync(trace, broken, new FailingCall("pread64", "EIO", 1, tables[..2]));
        broken.Signal(Posix.Continue);
        await RepeatUntilStoppedAsync(broken, keys, (url, key) => Client.PutAsync(url, key, "again"));
        await AssertOnlyShard1StoppedAsync(broken, $"store {store}: (write|flush|background work)", keys);
    }

    // RocksDB reads what it has flushed once. Damage that shows when a node stops is no reason to stop less cleanly.
    [Fact]
    [Trait("Stage", "long")]
    public async Task Damage_that_is_met_when_a_node_stops_keeps_no_other_store_from_being_flushed()
    {
        await using TestCluster cluster = await TestCluster.StartAsync(1, 2);
        NodeUnderTest node = cluster.Nodes[0];
        string[] keys = [.. Enumerable.Range(0, 20).Select(i => $"key-{i}")];
        foreach (string key in keys) Assert.Equal(Outcome.Applied, await Client.PutAsync(node.Url, key, "value"));
        await Strace.AttachAsync(Path.Combine(cluster.DirectoryPath, "strace.txt"), node, new FailingCall("pread64", "EIO", 1, "shards/1/1/######.sst"));
        await node.TerminateAsync();
        Assert.Matches("Shard 1: not flushed, for its store is damaged: store .*: flush failed: IO error: While pread", node.Output);
        Assert.DoesNotContain("Shard 2: not flushed", node.Output, StringComparison.Ordinal);
        Assert.Contains("Stopped", node.Output, StringComparison.Ordinal);
        Assert.False(File.Exists(Path.Combine(node.Directory, "node.pid")));

        node.Start(); // The log still has the writes, and the disk is readable again.
        await node.WaitReadyAsync();
        foreach (string key in keys) Assert.Equal("value", await Client.GetAsync(node.Url, key));
    }

    private static Task RepeatUntilStoppedAsync(NodeUnderTest node, string[] keys, Func<Uri, string, Task> request) =>
        Wait.UntilAsync($"a replica on {node.Name} has stopped", async () =>
        {
            foreach (string key in keys) await request(node.Url, key);
            return (await StoppedAsync(node)).Length == 1;
        });

    private static Task<HttpResponseMessage> ReadStaleAsync(Uri node, string key) =>
        Client.Http.GetAsync(new Uri(node, $"/v1/kv/{key}?consistency=stale"));

    /// <param name="operation">A pattern for the store and the operation whose read has failed.</param>
    private static async Task AssertOnlyShard1StoppedAsync(NodeUnderTest node, string operation, string[] keys)
    {
        JsonElement stopped = (await StoppedAsync(node)).Single();
        Assert.Equal(1, stopped.GetProperty("shard").GetInt32());
        Assert.Matches($"^{operation} failed: IO error: While pread .*: Input/output error$", stopped.GetProperty("reason").GetString());
        foreach (string key in keys) Assert.Equal(Outcome.Applied, await Client.PutAsync(node.Url, key, "it goes on"));
        foreach (string key in keys) Assert.Equal("it goes on", await Client.GetAsync(node.Url, key));
        JsonElement groups = (await Client.GetJsonAsync(node.Url, "/v1/status")).GetProperty("groups");
        Assert.Equal(["2"], groups.EnumerateArray().Select(group => group.GetProperty("shard").ToString()));
        Assert.False(node.HasEnded);
    }

    private static async Task<JsonElement[]> StoppedAsync(NodeUnderTest node) =>
        [.. (await Client.GetJsonAsync(node.Url, "/v1/status")).GetProperty("stopped").EnumerateArray()];

    private static void Rot(string file, long at)
    {
        byte[] bytes = File.ReadAllBytes(file);
        for (long i = at; i < Math.Min(bytes.Length, at + 64); i++) bytes[i] ^= 0x5A;
        File.WriteAllBytes(file, bytes);
    }
}
