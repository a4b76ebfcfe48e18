using System.Text;

namespace RaftKv.Shardctl.Tests;

/// <summary>
/// What three real nodes of each release left on their disks: today's build inspects, verifies and starts on it, and serves what it holds.
/// </summary>
public sealed class DataDirectoryGoldenTests
{
    private const int RunVersions = 20;

    /// <summary>A build before release 1.0 wrote it, with the first format of the meta row and another chain hash.</summary>
    private const string Early = "data-v1";

    /// <summary>Nodes of release 1.0 (d5c8987) wrote it, with RocksDB 7.8.3. Today's library opens their stores.</summary>
    private const string FirstRelease = "data-v1.0";

    /// <summary>
    /// Nodes of release 1.2 (c5daea82) wrote it. It has three shards with one sequence, and <see cref="StoredUsersAndLeases"/>.
    /// </summary>
    private const string WithUsers = "data-v1.2";

    /// <summary>
    /// Nodes of release 1.3 (29a749fc) wrote it, with users too. Shard 2 has absorbed shard 5, and shard 1 has imported a part of shard 4.
    /// Then n2 and n3 were killed, and n1 was stopped.
    /// </summary>
    private const string WithMerges = "data-v1.3";

    /// <summary>Nodes of release 1.4 (2fd6e368) wrote it in the same way, after <see cref="StoredImport"/> from etcd 3.5.16.</summary>
    private const string Imported = "data-v1.4";

    /// <summary>Nodes of release 1.5 (fe0e255c) wrote it likewise from etcd 3.4.23, with zones and <see cref="StoredCounts"/>.</summary>
    private const string WithZones = "data-v1.5";

    /// <summary>Nodes of release 1.6 (f068a3fc) wrote it in the same steps as <see cref="WithZones"/>.</summary>
    private const string Release16 = "data-v1.6";

    private const string MergeIsDone = "is done: merge shard 4 into shard 1";
    private const int BulkyVersions = 24;

    /// <summary>This key is in shard 4, and its history fills many pages of a merge.</summary>
    private static readonly string s_bulky = $"/v1/kv/{{{StoredUsersAndLeases.TagInQuarter(1)}}}/bulky";

    /// <summary>
    /// The fixtures with two shards and no users. No fixture is ever changed. Nodes of release 1.1 (d19a109) wrote data-v1.1.
    /// </summary>
    public static TheoryData<string> Fixtures => [FirstRelease, "data-v1.1"];

    [Theory]
    [MemberData(nameof(Fixtures)), InlineData(Early), InlineData(WithUsers), InlineData(WithMerges), InlineData(Imported)]
    [InlineData(WithZones), InlineData(Release16)]
    public async Task Directories_of_a_release_verify_and_hold_what_they_held(string fixture)
    {
        await using TestCluster cluster = TestCluster.Make(3);
        DataDirectoryFixture.Extract(fixture, cluster.DirectoryPath);
        foreach (NodeUnderTest node in cluster.Nodes)
        {
            Shardctl.Ended verified = await Shardctl.RunAsync("verify", node.Directory);
            Assert.True(verified.ExitCode == ExitCode.Ok, verified.Out + verified.Error);
        }

        Assert.Equal(DataDirectoryFixture.Text(fixture + ".inspect.txt"), await DataDirectoryFixture.InspectAsync(cluster));
    }

    [Fact]
    public async Task Nodes_start_on_the_directories_of_the_first_release_and_serve_what_they_hold()
    {
        await using TestCluster cluster = TestCluster.Make(3);
        await StartOnAsync(FirstRelease, cluster);
        await ServeAsync(cluster, FirstRelease, shards: 2);
    }

    [Theory, Trait("Stage", "long")]
    [MemberData(nameof(Fixtures))]
    public async Task Nodes_start_on_the_directories_of_a_release_serve_what_they_hold_and_split_it_under_load(string fixture)
    {
        await using TestCluster cluster = TestCluster.Make(3);
        await StartOnAsync(fixture, cluster);
        await ServeAndSplitAsync(cluster, fixture, shards: 2, nextShard: 3);
    }

    [Fact, Trait("Stage", "long")]
    public async Task Keys_users_a_cross_shard_lease_and_twin_leases_of_release_1_2_hold_as_they_did()
    {
        await using TestCluster cluster = TestCluster.Make(3);
        await StartOnAsync(WithUsers, cluster);
        string keys = DataDirectoryFixture.Text(WithUsers + ".keys.txt");
        foreach (NodeUnderTest node in cluster.Nodes)
            Assert.Equal(keys, await DataDirectoryFixture.KeysAsync(node, StoredUsersAndLeases.Root));
        await new StoredUsersAndLeases(cluster.Nodes[0]).CheckAsync(hasTwins: true);
    }

    [Fact, Trait("Stage", "long")]
    public async Task Nodes_on_the_directories_of_release_1_2_split_them_under_load()
    {
        await using TestCluster cluster = TestCluster.Make(3);
        await StartOnAsync(WithUsers, cluster);
        await new StoredUsersAndLeases(cluster.Nodes[0]).DisableAuthenticationAsync();
        await ServeAndSplitAsync(cluster, WithUsers, shards: 3, nextShard: 4);
    }

    [Fact, Trait("Stage", "long")]
    public async Task A_merge_that_release_1_3_began_ends_and_keeps_all_keys_history_users_and_leases()
    {
        await using TestCluster cluster = TestCluster.Make(3);
        await StartOnAsync(WithMerges, cluster);
        await EndMergeAsync(WithMerges, cluster);
    }

    [Fact, Trait("Stage", "long")]
    public async Task A_cluster_that_release_1_4_imported_keeps_its_keys_quota_and_added_members_and_ends_its_merge()
    {
        await using TestCluster cluster = TestCluster.Make(3);
        await StartOnAsync(Imported, cluster);
        await EndMergeAsync(Imported, cluster);
        await CheckImportAsync(cluster);
    }

    [Fact, Trait("Stage", "long")]
    public Task A_cluster_of_release_1_5_also_keeps_its_zones_and_counts() => ServeWithZonesAsync(WithZones);

    [Fact]
    public Task A_cluster_of_the_last_release_keeps_all_that_it_holds() => ServeWithZonesAsync(Release16);

    [Theory]
    [InlineData(WithZones), InlineData(Release16)]
    public async Task The_counts_that_a_release_saved_are_loaded(string fixture)
    {
        await using TestCluster cluster = TestCluster.Make(3);
        DataDirectoryFixture.Extract(fixture, cluster.DirectoryPath);
        StoredCounts.CheckLoaded(cluster.Nodes[0]);
    }

    private static async Task ServeWithZonesAsync(string fixture)
    {
        await using TestCluster cluster = TestCluster.Make(3);
        DataDirectoryFixture.Extract(fixture, cluster.DirectoryPath);

        // A running node reports its zone again, so only the zone of a stopped one must come from the disks.
        foreach (NodeUnderTest node in cluster.Nodes[..2])
            node.Start();
        foreach (NodeUnderTest node in cluster.Nodes[..2])
        {
            await node.WaitReadyAsync();
            await StoredImport.CheckZoneAsync(node, "n3");
        }

        cluster.Nodes[2].Start();
        await cluster.WaitReadyAsync();
        await EndMergeAsync(fixture, cluster);
        await CheckImportAsync(cluster);
        await StoredCounts.CheckServedAsync(cluster.Nodes[0]);
    }

    private static async Task CheckImportAsync(TestCluster cluster)
    {
        foreach (NodeUnderTest node in cluster.Nodes)
        {
            await StoredImport.CheckKeyAndQuotaAsync(node);
            await StoredImport.CheckMembersAsync(node);
        }

        Assert.Equal("quota-exceeded", (await SendAsync(cluster.Nodes[0], "PUT", "/v1/kv/imported/2", "", StoredUsersAndLeases.Root)).Code);
    }

    private static async Task EndMergeAsync(string fixture, TestCluster cluster)
    {
        string keys = DataDirectoryFixture.Text(fixture + ".keys.txt");
        foreach (NodeUnderTest node in cluster.Nodes)
        {
            await node.SaysAsync(MergeIsDone);
            Assert.Equal(keys, await DataDirectoryFixture.KeysAsync(node, StoredUsersAndLeases.Root));
        }

        NodeUnderTest n1 = cluster.Nodes[0];
        RawResponse read = await SendAsync(n1, "GET", s_bulky, null, StoredUsersAndLeases.Root);
        for (int version = BulkyVersions; version > 0; version--)
        {
            read = await SendAsync(n1, "GET", $"{s_bulky}?revision={RevisionOf(read) - 1}", null, StoredUsersAndLeases.Root);
            Assert.Equal(BulkyValue(version), read.Text);
        }

        await new StoredUsersAndLeases(n1).CheckAsync(hasTwins: false);
    }

    [Fact, Trait("Stage", "long")]
    public async Task Nodes_on_the_directories_of_release_1_3_split_the_merged_shards_under_load()
    {
        await using TestCluster cluster = TestCluster.Make(3);
        await StartOnAsync(WithMerges, cluster);
        await cluster.Nodes[0].SaysAsync(MergeIsDone);
        await new StoredUsersAndLeases(cluster.Nodes[0]).DisableAuthenticationAsync();
        await ServeAndSplitAsync(cluster, WithMerges, shards: 3, nextShard: 6);
    }

    private static Task StartOnAsync(string fixture, TestCluster cluster)
    {
        DataDirectoryFixture.Extract(fixture, cluster.DirectoryPath);
        foreach (NodeUnderTest node in cluster.Nodes)
            node.Start();
        return cluster.WaitReadyAsync();
    }

    private static async Task ServeAsync(TestCluster cluster, string fixture, int shards)
    {
        string keys = DataDirectoryFixture.Text(fixture + ".keys.txt");
        foreach (NodeUnderTest node in cluster.Nodes)
            Assert.Equal(keys, await DataDirectoryFixture.KeysAsync(node));
        RawResponse replayed = await PutKeyedAsync(cluster.Nodes[0]);
        Assert.Equal((200, "true"), (replayed.Status, replayed.Headers.GetValueOrDefault("Idempotency-Replayed")));
        RawResponse past = await SendAsync(cluster.Nodes[1], "GET", $"/v1/kv/rewritten?revision={replayed.Headers["RaftKv-Revision"]}");
        Assert.Equal((200, "{rewritten} 2"), (past.Status, past.Text));
        Assert.Equal(200, (await SendAsync(cluster.Nodes[2], "PUT", "/v1/kv/rewritten", "today")).Status);

        // The release has applied the last entries on some replicas, and today's build on the others.
        await Wait.UntilAsync("all nodes are known to compare replicas", async () =>
            (await cluster.Nodes[0].PostAsync("/v1/admin/shards/1/check", "")).Status < 300
        );
        await Task.WhenAll(Enumerable.Range(1, shards).Select(shard => AssertReplicasAreEqualAsync(cluster, shard)));
    }

    private static async Task ServeAndSplitAsync(TestCluster cluster, string fixture, int shards, int nextShard)
    {
        await ServeAsync(cluster, fixture, shards);
        string keys = await DataDirectoryFixture.KeysAsync(cluster.Nodes[0]);
        await cluster.Nodes[0].SplitAsync(1, child: nextShard);
        Assert.Equal(keys, await DataDirectoryFixture.KeysAsync(cluster.Nodes[1]));
        WriteLoad load = new(cluster.Nodes, clients: 3);
        await cluster.Nodes[0].SplitAsync(2, child: nextShard + 1);
        await load.MoreAppliedAsync(30);
        await load.StopAsync();
        load.AssertAllAcknowledged();

        await Task.WhenAll(cluster.Nodes[0].TerminateAsync(), cluster.Nodes[1].KillAsync(), cluster.Nodes[2].KillAsync());
        foreach (NodeUnderTest node in cluster.Nodes)
        {
            Shardctl.Ended verified = await Shardctl.RunAsync("verify", node.Directory);
            Assert.True(verified.ExitCode == ExitCode.Ok, verified.Out + verified.Error);
        }

        Assert.Matches(
            $@"n1 n2 n3 +{shards + 2} +initial member(?s:.*)\n0 +1 +- +1\.1 ",
            (await Shardctl.RunAsync("inspect", cluster.Nodes[0].Directory)).Out
        );
        await File.AppendAllTextAsync(Path.Combine(cluster.Nodes[0].Directory, "cluster"), "rot");
        Shardctl.Ended rotten = await Shardctl.RunAsync("verify", cluster.Nodes[0].Directory);
        Assert.Contains("cluster: its checksum is wrong", rotten.Out + rotten.Error, StringComparison.Ordinal);
        File.Delete(Path.Combine(cluster.Nodes[0].Directory, "cluster"));
        foreach (NodeUnderTest node in cluster.Nodes)
            node.Start();
        await cluster.WaitReadyAsync();
        await load.CheckAsync(cluster.Nodes);
        Assert.Equal("true", (await PutKeyedAsync(cluster.Nodes[0])).Headers.GetValueOrDefault("Idempotency-Replayed"));
    }

    /// <summary>
    /// n3 had not applied the last entry of each shard, and so gets another chain hash than the early build has left on the others.
    /// </summary>
    [Fact, Trait("Stage", "long")]
    public async Task Directories_from_before_the_first_release_are_served_and_replicas_with_another_hash_are_replaced()
    {
        await using TestCluster cluster = TestCluster.Make(3);
        DataDirectoryFixture.Extract(Early, cluster.DirectoryPath);
        foreach (NodeUnderTest node in cluster.Nodes)
            node.Start();
        for (int shard = 1; shard <= 2; shard++)
        {
            await cluster.Nodes[0].SaysAsync($"is done: add a replica of shard {shard} on n3");
            await AssertReplicasAreEqualAsync(cluster, shard);
        }

        await cluster.Nodes[0].SplitAsync(1, child: 3);
        foreach (NodeUnderTest node in cluster.Nodes)
            Assert.Equal(DataDirectoryFixture.Text(Early + ".keys.txt"), await DataDirectoryFixture.KeysAsync(node));
    }

    [Fact, Trait("Stage", "long")]
    public async Task Leases_locks_history_and_the_compaction_of_release_1_1_hold_as_they_did()
    {
        await using TestCluster cluster = TestCluster.Make(3);
        await StartOnAsync("data-v1.1", cluster);
        NodeUnderTest node = cluster.Nodes[0];

        long compacted = RevisionOf(await SendAsync(node, "GET", "/v1/kv/{etcd}/compacted-here"));
        Assert.Equal("revision-compacted", (await SendAsync(node, "GET", $"/v1/kv/{{etcd}}/run?revision={compacted - 1}")).Code);
        for (int i = 0; i <= RunVersions / 2; i++)
            Assert.Equal(
                RunValue((RunVersions / 2) + i),
                (await SendAsync(node, "GET", $"/v1/kv/{{etcd}}/run?revision={compacted + i}")).Text
            );

        string lease = (await SendAsync(node, "GET", "/v1/kv/{etcd}/leased")).Text;
        Assert.Equal(lease, (await SendAsync(node, "GET", "/v1/locks/{etcd}lock")).Json.GetProperty("lease").GetString());
        Assert.Equal(200, (await SendAsync(node, "POST", $"/v1/leases/{lease}/renew")).Status);
        Assert.Equal(200, (await SendAsync(node, "DELETE", $"/v1/leases/{lease}")).Status);
        Assert.Equal("key-not-found", (await SendAsync(node, "GET", "/v1/kv/{etcd}/leased")).Code);
        Assert.Equal("not-held", (await SendAsync(node, "GET", "/v1/locks/{etcd}lock")).Code);
    }

    /// <summary>
    /// Makes the fixture of a release that has none yet: run it with <c>-explicit only</c>, with that release's programs in
    /// <c>RAFTKV_NODE</c> and <c>RELEASED_SHARDCTL</c>. Then rename the files, and add them to the tests above.
    /// </summary>
    [Fact(Explicit = true)]
    public async Task Make_a_fixture()
    {
        await using TestCluster cluster = TestCluster.Make(3);
        await StoredImport.WriteAsync(cluster);
        NodeUnderTest node = cluster.Nodes[0];
        await WriteWhatEtcdHasAsync(node);
        await node.SplitAsync(1, child: 2);
        await node.SplitAsync(2, child: 3);
        await node.SplitAsync(1, child: 4);
        await node.SplitAsync(2, child: 5);
        await WriteSomethingOfEverythingAsync(node);
        await cluster.Nodes[2].TerminateAsync();
        for (int i = 0; i < 200; i++)
            // n3 is down and misses these entries, which the others then cut from their logs.
            await SendAsync(node, "PUT", $"/v1/kv/many/{i % 10}", $"value {i}");
        await StoredImport.StartAsync(cluster, cluster.Nodes[2]);
        await Wait.UntilAsync("n3 has got snapshots", async () =>
            (await SendAsync(cluster.Nodes[2], "GET", "/v1/status")).Json.GetProperty("snapshots").GetProperty("installed").GetInt32() >= 2
        );
        for (int i = 0; i < 10; i++)
            await SendAsync(node, "PUT", $"/v1/kv/last/{i}", $"value {i}");
        for (int i = 1; i <= BulkyVersions; i++)
            Assert.Equal(200, (await SendAsync(node, "PUT", s_bulky, BulkyValue(i))).Status);
        await SendAsync(node, "PUT", s_bulky, "small");
        await cluster.WaitLevelAsync();
        await new StoredUsersAndLeases(node).WriteAsync();
        await BeginMergeAsync(5);
        await node.SaysAsync("is done: merge shard 5 into shard 2");
        await StoredCounts.WriteAsync(node);
        await DataDirectoryFixture.SaveBackupAsync("data-vNEXT", node);
        string keys = await DataDirectoryFixture.KeysAsync(node, StoredUsersAndLeases.Root);

        // The target applies about four entries before its first import.
        long before = await AppliedByTargetAsync();
        await BeginMergeAsync(4);
        await Wait.UntilAsync("the target has imported some pages", async () => await AppliedByTargetAsync() >= before + 8);
        await Task.WhenAll(cluster.Others(node).Select(other => other.KillAsync()));
        Assert.True(await AppliedByTargetAsync() < before + BulkyVersions, "the merge has come too far; run this again");
        await node.TerminateAsync();
        await DataDirectoryFixture.WriteAsync("data-vNEXT", cluster, keys);

        Task BeginMergeAsync(int source) =>
            Wait.UntilAsync($"shard {source} begins to merge", async () =>
                (await node.PostAsync($"/v1/admin/shards/{source}/merge", "{}", StoredUsersAndLeases.Root)).Status < 300
            );

        async Task<long> AppliedByTargetAsync() =>
            (await SendAsync(node, "GET", "/v1/status", null, StoredUsersAndLeases.Root))
                .Json.GetProperty("groups")
                .EnumerateArray()
                .Single(group => group.GetProperty("shard").GetInt32() == 1)
                .GetProperty("applied")
                .GetInt64();
    }

    /// <summary>
    /// Keys rewritten, deleted, with a ttl, of any bytes and without a value; idempotency records of single writes, a batch and a
    /// transaction.
    /// </summary>
    private static async Task WriteSomethingOfEverythingAsync(NodeUnderTest node)
    {
        for (int i = 1; i <= 2; i++)
            Assert.Equal(200, (await SendAsync(node, "PUT", "/v1/kv/rewritten", $"{{rewritten}} {i}")).Status);
        Assert.Equal(200, (await PutKeyedAsync(node, $"{Guid.CreateVersion7()}")).Status); // An import refuses keys from before it.
        Assert.Equal(200, (await SendAsync(node, "PUT", "/v1/kv/rewritten", "{rewritten} 3")).Status);
        foreach (string key in (string[])["gone", "empty", "mortal?ttl=3000000000", "%01%FF%C3"])
            Assert.Equal(200, (await SendAsync(node, "PUT", "/v1/kv/" + key, key == "empty" ? "" : "x")).Status);
        Assert.Equal(200, (await SendAsync(node, "DELETE", "/v1/kv/gone")).Status);
        (string, string) name = ("Idempotency-Key", "opaque");
        Assert.Equal(412, (await SendAsync(node, "PUT", "/v1/kv/refused", "x", name, ("If-Match", "\"99\""))).Status);
        string operations =
            """[{"op":"put","key":"{both}/a","value":"1"},{"op":"put","key":"{both}/b","valueBase64":"/w=="},{"op":"delete","key":"{both}/none"}]""";
        Assert.Equal(200, (await SendAsync(node, "POST", "/v1/batch", $$"""{"operations":{{operations}}}""", name)).Status);
        Assert.Equal(
            200,
            (
                await SendAsync(
                    node,
                    "POST",
                    "/v1/txn",
                    $$"""{"compare":[{"key":"{both}/a","value":"1"}],"then":{{operations}}}""",
                    ("Idempotency-Key", "opaque-too")
                )
            ).Status
        );
        Assert.Equal(200, (await SendAsync(node, "PUT", "/v1/kv/large", new string('x', 2_000))).Status);
    }

    /// <summary>
    /// Transactions on ranges, leases that live and that were revoked, a lock, and runs with a compaction in the middle of one.
    /// </summary>
    private static async Task WriteWhatEtcdHasAsync(NodeUnderTest node)
    {
        for (int i = 1; i <= RunVersions; i++)
        {
            await DoAsync("PUT", "/v1/kv/{etcd}/run", RunValue(i));
            if (i != RunVersions / 2)
                continue;
            await DoAsync(
                "POST",
                "/v3/kv/txn",
                $$"""{"success":[{{Put("{etcd}/range/1")}},{{Put("{etcd}/range/2")}},{{Put("untagged")}}]}"""
            );
            string range = $$"""{"key":"{{Base64("{etcd}/range/")}}","range_end":"{{Base64("{etcd}/range0")}}"}""";
            string compare = $$"""{"key":"{{Base64("untagged")}}","target":"VERSION","version":1}""";
            string nested = $$$"""{"request_txn":{"success":[{{{Put("{etcd}/compacted-here")}}}]}}""";
            await DoAsync(
                "POST",
                "/v3/kv/txn",
                $$"""{"compare":[{{compare}}],"success":[{"request_delete_range":{{range}}},{{nested}}]}"""
            );
        }

        long revision = RevisionOf(await DoAsync("GET", "/v1/kv/{etcd}/compacted-here"));
        await DoAsync("POST", "/v3/kv/compaction", $$"""{"revision":{{revision}},"physical":true}""");
        foreach (string key in (string[])["revoked", "leased"])
        {
            string lease = (await DoAsync("POST", "/v1/leases", """{"ttl":3000000000,"tag":"etcd"}""")).Json.GetProperty("id").GetString()!;
            await DoAsync("PUT", $"/v1/kv/{{etcd}}/{key}?lease={lease}", lease);
            await DoAsync("POST", $"/v1/locks/{{etcd}}lock?lease={lease}");
            await DoAsync("POST", $"/v1/leases/{lease}/renew");
            if (key == "revoked")
                await DoAsync("DELETE", $"/v1/leases/{lease}");
        }

        static string Base64(string text) => Convert.ToBase64String(Encoding.UTF8.GetBytes(text));

        static string Put(string key) => $$$"""{"request_put":{"key":"{{{Base64(key)}}}","value":"eA=="}}""";

        async Task<RawResponse> DoAsync(string method, string target, string? body = null)
        {
            RawResponse answer = await SendAsync(node, method, target, body);
            Assert.True(answer.Status == 200, $"{method} {target}: {answer.Text}");
            return answer;
        }
    }

    private static async Task AssertReplicasAreEqualAsync(TestCluster cluster, int shard)
    {
        Shardctl.Ended compared = await Shardctl.RunAsync("shard", "check", $"{shard}", "--endpoints", cluster.Nodes[0].Url.Authority);
        Assert.True(compared.ExitCode == ExitCode.Ok, compared.Out + compared.Error);
    }

    /// <summary>Large enough for a run.</summary>
    private static string RunValue(int version) => $"{version}".PadLeft(2_100, '.');

    /// <summary>Each such value fills one page of a merge.</summary>
    private static string BulkyValue(int version) => $"{version}".PadLeft(1024 * 1024, '.');

    private static long RevisionOf(RawResponse read) => long.Parse(read.Headers["ETag"].Trim('"'));

    private static Task<RawResponse> PutKeyedAsync(NodeUnderTest node, string idempotencyKey = DataDirectoryFixture.IdempotencyKey) =>
        SendAsync(node, "PUT", "/v1/kv/" + DataDirectoryFixture.KeyedKey, "once", ("Idempotency-Key", idempotencyKey));

    private static Task<RawResponse> SendAsync(
        NodeUnderTest node,
        string method,
        string target,
        string? body = null,
        params (string, string)[] headers
    ) => RawHttp.OnceAsync(node.ClientPort, method, target, body is null ? null : Encoding.UTF8.GetBytes(body), headers);
}
