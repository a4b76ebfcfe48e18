using RaftKv.Controller;

namespace RaftKv.Shardctl.Tests.Restore;

/// <summary>A setting passes through shardctl, the API, the cluster's state and the backup format. Each of them could drop it.</summary>
public sealed class EverySettingTests
{
    private static readonly Dictionary<Setting, string> s_samples = new()
    {
        [Setting.Replicas] = "all",
        [Setting.MaxShardBytes] = "3GiB",
        [Setting.SplitLoad] = "1234",
        [Setting.DownAfterMillis] = "7m",
        [Setting.Balance] = "off",
        [Setting.HistoryMillis] = "17m",
        [Setting.HistoryRevisions] = "4321",
        [Setting.HistoryBytes] = "77MiB",
        [Setting.Revisions] = "shard",
        [Setting.EntryBytes] = "48MiB",
        [Setting.Leaders] = "spread",
        [Setting.FirstSplit] = "auto",
    };

    [Fact]
    public void Every_setting_has_a_sample() => Assert.Equal(Enum.GetValues<Setting>(), s_samples.Keys.Order());

    [Fact, Trait("Stage", "long")]
    public async Task Every_setting_is_kept_by_a_restart_and_by_a_backup()
    {
        await using Workshop shop = new();
        await using TestCluster cluster = await TestCluster.StartAsync(nodes: 1);
        NodeUnderTest node = cluster.Nodes[0];
        await cluster.SettledAsync();
        string[] wanted = [.. s_samples.Select(static sample => $"{NameOf(sample.Key)}={sample.Value}")];
        Assert.Empty(wanted.Intersect(await SettingsAsync(node)));

        await RunAsync(node, ["config", "set", .. wanted]);
        Assert.Equal(wanted, await SettingsAsync(node));

        await node.TerminateAsync();
        node.Start();
        await node.WaitReadyAsync();
        Assert.Equal(wanted, await SettingsAsync(node));

        await RunAsync(node, "backup", "save", shop.PathOf("backup.rkb"));
        Assert.Equal(wanted, await SettingsAsync((await shop.RestoreAsync("backup.rkb", [FreePorts.Next()]))[0]));
    }

    private static string NameOf(Setting setting) => ClusterSettings.Describe(setting).Name;

    private static async Task<string[]> SettingsAsync(NodeUnderTest node)
    {
        List<string> pairs = [];
        foreach (string name in s_samples.Keys.Select(NameOf))
            pairs.Add($"{name}={(await RunAsync(node, "config", "get", name)).Trim()}");
        return [.. pairs];
    }

    private static async Task<string> RunAsync(NodeUnderTest node, params string[] words)
    {
        Shardctl.Ended ended = await Shardctl.RunAsync([.. words, "--endpoints", node.Url.Authority]);
        Assert.True(ended.ExitCode == ExitCode.Ok, $"{ended}");
        return ended.Out;
    }
}
