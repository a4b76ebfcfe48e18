using System.Diagnostics;
using System.Globalization;
using System.Security.Cryptography;
using System.Text.Json;
using System.Text.RegularExpressions;
using Amazon.Runtime;
using Amazon.S3;
using RaftKv.Backup;
using RaftKv.Client;
using RaftKv.Shardctl.Backup;
using RaftKv.Shardctl.Tests.Coordination;
using RaftKv.Shardctl.Tests.Security;

namespace RaftKv.Shardctl.Tests.Backup;

/// <summary>Backups of real clusters by real processes.</summary>
[Trait("Stage", "long")]
public sealed partial class BackupRunTests : IDisposable
{
    private readonly BackupFolder _folder = new();

    [Fact]
    public async Task Revisions_and_times_restore_exactly_while_agents_are_doubled_and_killed_and_a_shard_splits_and_a_node_dies()
    {
        await using TestCluster cluster = await TestCluster.StartAsync(3, shards: 2);
        _folder.Variables["SHARDCTL_ENDPOINTS"] = string.Join(',', cluster.Nodes.Select(node => node.Url.Authority));
        using RaftKvClient client = ShardedNode.ClientOf(cluster.Nodes[2]);
        const string Agent = "shardctl backup run saved --log-every 300ms -o json";
        Random random = new(1);
        SortedDictionary<string, string> keys = new(StringComparer.Ordinal);
        List<(ulong Revision, DateTimeOffset Begun, SortedDictionary<string, string> Keys)> states = [];

        Process first = _folder.Start(Agent);
        await BackupFolder.SaysAsync(first, "\"event\":\"base\"");
        await WriteAsync();
        Process second = _folder.Start(Agent + " --base-every 2s");
        await BackupFolder.SaysAsync(second, "resumes after");
        await Task.WhenAll(cluster.Nodes[2].SplitAsync(1, 3), WriteAsync());
        first.Kill();
        await cluster.Nodes[0].KillAsync();
        await WriteAsync();
        await BackupFolder.SaysAsync(second, "\"event\":\"base\"");
        second.Kill();
        await WriteAsync();
        Process third = _folder.Start(Agent);
        while (SavedRevision(await BackupFolder.SaysAsync(third, "\"event\":\"log\"")) < states[^1].Revision) { }

        await Wait.UntilAsync("the age", async () =>
            (await MetricsText.OfAsync(cluster.Nodes[1])).Series.Contains("raftkv_backup_age_seconds")
        );
        Posix.Signal(third.Id, Posix.Terminate);
        await third.WaitForExitAsync();
        Assert.Equal(0, third.ExitCode);
        foreach (var (revision, begun, then) in states.Where(_ => random.Next(8) == 0).Append(states[^1]))
        {
            using OpenedBackup atRevision = BackupFolder.Choose(_folder["saved"], "--to-revision", $"{revision}");
            Assert.Equal(then, BackupFolder.KeysOf(atRevision.Source));
            if (revision > states[150].Revision)
                continue; // No agent may have seen those times.
            using OpenedBackup atTime = BackupFolder.Choose(
                _folder["saved"],
                "--to-time",
                begun.AddMilliseconds(1).ToString("O", CultureInfo.InvariantCulture)
            );
            Assert.True(atTime.Source.Revision <= revision);
            Assert.Equal(
                states.LastOrDefault(state => state.Revision <= atTime.Source.Revision).Keys ?? [],
                BackupFolder.KeysOf(atTime.Source)
            );
        }

        Shardctl.Ended verified = await Shardctl.RunAsync(
            "backup",
            "verify",
            _folder["saved"],
            "--live",
            "--endpoints",
            cluster.Nodes[1].Url.Authority
        );
        Assert.True(verified.ExitCode == 0, verified.Error);

        async Task WriteAsync()
        {
            for (int i = 0; i < 75; i++)
            {
                (string key, string value, DateTimeOffset begun) = ($"k{random.Next(30)}", $"v{states.Count}", DateTimeOffset.UtcNow);
                bool deletes = random.Next(3) == 0 && keys.Remove(key);
                WriteResult written = await (deletes ? client.DeleteAsync(key) : client.PutAsync(key, value));
                Assert.Equal(RequestOutcome.Applied, written.Outcome);
                if (!deletes)
                    keys[key] = $"{value}@{written.Revision}";
                states.Add((written.Revision, begun, new(keys, StringComparer.Ordinal)));
            }
        }

        static ulong SavedRevision(string line) =>
            JsonElement.Parse(line).GetProperty("saved").GetProperty("point").GetProperty("revision").GetUInt64();
    }

    /// <summary>An agent leaves the same files if it is killed between a base and the log that spans that base.</summary>
    [Fact]
    public async Task An_agent_saves_the_revisions_between_the_last_log_and_a_later_base()
    {
        await using TestCluster cluster = await TestCluster.StartAsync(1);
        _folder.Variables["SHARDCTL_ENDPOINTS"] = cluster.Nodes[0].Url.Authority;
        using RaftKvClient client = ShardedNode.ClientOf(cluster.Nodes[0]);
        const string Agent = "shardctl backup run saved --log-every 300ms -o json",
            Log = "\"event\":\"log\"";
        Process first = _folder.Start(Agent);
        await BackupFolder.SaysAsync(first, "\"event\":\"base\"");
        await client.PutAsync("k", "logged");
        await BackupFolder.SaysAsync(first, "1 changes");
        first.Kill();
        await first.WaitForExitAsync();
        ulong between = (await client.PutAsync("k", "between")).Revision;
        await client.PutAsync("k", "last");
        await BackupFolder.SaysAsync(_folder.Start("shardctl backup save saved"), "saved 1 key");

        await BackupFolder.SaysAsync(_folder.Start(Agent), Log);
        using OpenedBackup backup = BackupFolder.Choose(_folder["saved"], "--to-revision", $"{between}");
        Assert.Equal($"between@{between}", BackupFolder.KeysOf(backup.Source)["k"]);
    }

    [Fact]
    public async Task S3_takes_a_base_in_parts_and_logs_and_retention_deletes_there()
    {
        await _folder.StartS3Async();
        await using TestCluster cluster = await TestCluster.StartAsync(1);
        _folder.Variables["SHARDCTL_ENDPOINTS"] = cluster.Nodes[0].Url.Authority;
        using RaftKvClient client = ShardedNode.ClientOf(cluster.Nodes[0]);
        for (int i = 0; i < 20; i++)
            await client.PutAsync(new[] { (byte)(i + 1) }, RandomNumberGenerator.GetBytes(1_000_000));

        await BackupFolder.SaysAsync(_folder.Start("shardctl backup save s3://backups/one.rkb"), "saved 20 keys");
        await BackupFolder.SaysAsync(
            _folder.Start("shardctl backup verify s3://backups/one.rkb --live"),
            "it matches the cluster in the 20 keys"
        );
        await BackupFolder.SaysAsync(_folder.Start("shardctl backup list s3://backups/empty"), "has no backup");
        await BackupFolder.SaysAsync(
            _folder.Start("env AWS_SECRET_ACCESS_KEY=wrong shardctl backup run s3://backups/run"),
            "SignatureDoesNotMatch"
        );
        Process agent = _folder.Start("shardctl backup run s3://backups/run --keep 1s --base-every 3s --log-every 500ms");
        await BackupFolder.SaysAsync(agent, "saved 20 keys");
        await client.PutAsync("later", "v");
        await BackupFolder.SaysAsync(agent, "saved 21 keys");
        await BackupFolder.SaysAsync(agent, "that no point since");
        Posix.Signal(agent.Id, Posix.Terminate);
        await agent.WaitForExitAsync();
        await BackupFolder.SaysAsync(
            _folder.Start("shardctl backup verify s3://backups/run"),
            "every file is intact, and the newest point has 21 keys"
        );
    }

    [Fact]
    public async Task An_upload_of_a_backup_is_aborted_after_a_day_and_no_other_upload_is()
    {
        await _folder.StartS3Async();
        string url = _folder.Variables["AWS_ENDPOINT_URL"];
        JumpingTime time = new();
        using S3Store store = new(
            new S3Access(url, "us-east-1", new BasicAWSCredentials("id", "secret")),
            "backups",
            "run/",
            only: null,
            time
        );
        using AmazonS3Client client = new("id", "secret", new AmazonS3Config { ServiceURL = url, ForcePathStyle = true });
        string name = BackupName.Make(1, null, ClusterPosition.At(7), time.GetUtcNow());
        string[] others = [$"other/{name}", "run/holiday.mp4"];
        foreach (string key in others.Append($"run/{name}"))
            await client.InitiateMultipartUploadAsync("backups", key);

        Assert.Equal([others[0], $"run/{name}", others[1]], await LeftAfterAsync(hours: 23));
        Assert.Equal(others, await LeftAfterAsync(hours: 25));

        // An upload that began two days ago lives as long as it gets parts.
        name = BackupName.Make(1, null, ClusterPosition.At(7), DateTimeOffset.UtcNow.AddDays(-2));
        string id = (await client.InitiateMultipartUploadAsync("backups", $"run/{name}")).UploadId;
        await client.UploadPartAsync(
            new()
            {
                BucketName = "backups",
                Key = $"run/{name}",
                UploadId = id,
                PartNumber = 1,
                InputStream = new MemoryStream([1]),
            }
        );
        Assert.Contains($"run/{name}", await LeftAfterAsync(hours: 23));
        Assert.Equal(others, await LeftAfterAsync(hours: 25));

        async Task<string[]> LeftAfterAsync(int hours)
        {
            time.Passed = TimeSpan.FromHours(hours);
            store.AbortStaleUploads();
            return
            [
                .. (await client.ListMultipartUploadsAsync("backups"))
                    .MultipartUploads.Select(upload => upload.Key)
                    .Order(StringComparer.Ordinal),
            ];
        }
    }

    /// <summary>Commands that run until they are stopped are left running once they have said that they work.</summary>
    [Fact]
    public async Task The_manual_can_be_typed_as_it_stands()
    {
        await using TestCluster cluster = await TestCluster.StartAsync(1, shards: 2);
        (_folder.Variables["SHARDCTL_ENDPOINTS"], _folder.Variables["RAFTKV_NODE"]) = (
            cluster.Nodes[0].Url.Authority,
            NodeUnderTest.Program
        );
        using RaftKvClient client = ShardedNode.ClientOf(cluster.Nodes[0]);
        await client.PutAsync("greeting", "hello");
        int port = Shardctl.PlaygroundPort();
        IEnumerable<string> lines = Block()
            .Matches(DocumentExamples.Read("docs/operating/backup.md"))
            .SelectMany(block => block.Groups[1].Value.TrimEnd().Split('\n'));
        Process? drill = null;
        foreach (string line in lines)
        {
            bool isDrill = line.StartsWith("shardctl playground", StringComparison.Ordinal);
            Process command = _folder.Start(line.Replace("3379", $"{port}", StringComparison.Ordinal));
            if (isDrill)
                drill = command;
            if (isDrill || line.StartsWith("shardctl backup run", StringComparison.Ordinal))
            {
                await BackupFolder.SaysAsync(command, isDrill ? "ready after" : "saved 1 key");
                continue;
            }

            string printed = await command.StandardOutput.ReadToEndAsync();
            await command.WaitForExitAsync();
            Assert.True(command.ExitCode == 0, $"{line}\n{printed}");
        }

        Assert.StartsWith(
            "hello",
            (await Shardctl.RunAsync("get", "greeting", "--endpoints", $"127.0.0.1:{port}")).Out,
            StringComparison.Ordinal
        );
        Posix.Signal(drill!.Id, Posix.Terminate);
        await drill.WaitForExitAsync().WaitAsync(Wait.Limit); // It waits for its nodes, which write in the folder.
    }

    public void Dispose() => _folder.Dispose();

    [GeneratedRegex("^```sh\n(.*?)^```$", RegexOptions.Multiline | RegexOptions.Singleline)]
    private static partial Regex Block();
}

/// <summary>The role raftkv:backup, over TLS.</summary>
[Trait("Stage", "long")]
public sealed class BackupRightsTests(GuardedNode node) : IClassFixture<GuardedNode>
{
    [Fact]
    public async Task A_backup_needs_its_role_and_has_the_users_but_not_the_key_of_tokens()
    {
        using BackupFolder folder = new();
        string save = $"backup save {folder["b.rkb"]} --user alice";
        Shardctl.Complained(
            await node.RunAsAsync("bare", save, GuardedNode.Password),
            ExitCode.Denied,
            "the user 'alice' lacks the role raftkv:backup"
        );
        Assert.Empty(Directory.GetFileSystemEntries(folder.Root));
        await node.RootAsync("user grant alice raftkv:backup");
        Assert.Equal(0, (await node.RunAsAsync("bare", save, GuardedNode.Password)).ExitCode);

        using OpenedBackup backup = BackupFolder.Choose(folder["b.rkb"]);
        Controller.AccessState access = backup.Source.Cluster.Access;
        Assert.Equal(["alice", "root"], access.Users.Keys);
        Assert.Equal((true, true), (access.Settings.IsEnabled, access.Settings.TokenKey.IsEmpty));
    }
}
