using System.Text.Json.Nodes;
using RaftKv.Shardctl.Tests.Coordination;

namespace RaftKv.Shardctl.Tests.Usage;

/// <summary>Follows a quota through its states on a real node. No other test leaves a quota there.</summary>
[Collection(nameof(ShardedNode))]
public sealed class QuotaVerbTests(ShardedNode node)
{
    [Fact]
    public async Task A_quota_shows_in_status_overview_and_metrics_and_explains_its_refusals()
    {
        for (int i = 0; i < 4; i++) await node.Client.PutAsync($"quota/{i}", "v");
        Assert.Equal(
            "the quota of quota/ is set; size: 1.0K (1024 bytes), keys: 5\n", await SaysAsync("quota set quota/ --bytes 1K --keys 5"));
        await ShowsAsync("near", "is at least 80 % full", utilization: 0.8);

        Assert.Equal("the quota of quota/ is set; size: unlimited, keys: 2\n", await SaysAsync("quota set quota/ --keys 2"));
        await ShowsAsync("full", "is full", utilization: 2);
        const string Refusal = "the prefix 'quota/' has reached its quota of 2 keys";
        Shardctl.Complained(await node.RunAsync("put quota/new v"), ExitCode.Precondition, $"quota/new: {Refusal}");
        Shardctl.Ended import = await Shardctl.RunAsync(
            """{"key":"quota-free","value":"v"}""" + "\n" + """{"key":"quota/new","value":"v"}""" + "\n",
            ["import", "-", "--endpoints", node.Endpoint]);
        Shardctl.Complained(import, ExitCode.Precondition, $"line 2: {Refusal}");
        Assert.EndsWith("resume with --from 2\n", import.Error, StringComparison.Ordinal);

        Assert.Equal("the quota of quota/ is removed\n", await SaysAsync("quota remove quota/"));
        Shardctl.Complained(await node.RunAsync("quota remove quota/"), ExitCode.NotFound, "the prefix 'quota/' has no quota");
        Assert.DoesNotContain("quota", await SaysAsync("status"), StringComparison.Ordinal);
    }

    [Fact]
    public async Task A_prefix_that_is_too_long_is_refused_with_the_limit() => Shardctl.Complained(
        await node.RunAsync($"quota set {new string('p', 257)} --keys 1"), ExitCode.Usage,
        "prefix has 257 bytes, and the limit for a quota is 256");

    private async Task ShowsAsync(string state, string finding, double utilization)
    {
        await Wait.UntilAsync("the quota is counted", async () =>
            (await node.Client.ListQuotasAsync()).Value!.Quotas is [{ IsCounting: false }]);
        Assert.Matches($"\nquota/ +{state} .* {utilization * 100}%\n", await SaysAsync("quota list"));
        Assert.Contains($"\nWarning: the quota of 'quota/' {finding}", await SaysAsync("status"), StringComparison.Ordinal);

        Uri url = new($"http://{node.Endpoint}/");
        JsonNode overview = JsonNode.Parse(await TestSupport.Nodes.Client.Http.GetStringAsync(new Uri(url, "v1/overview")))!;
        Assert.Contains(overview["findings"]!.AsArray(), one => $"{one!["kind"]} {one["severity"]}" == $"quota-{state} warning");
        MetricsText metrics = await MetricsText.OfAsync(url);
        Assert.Equal((1, utilization), (metrics[$"raftkv_quotas{{raftkv_state=\"{state}\"}}"], metrics["raftkv_quota_utilization"]));
        Assert.Equal(0, metrics["raftkv_quotas{raftkv_state=\"ok\"}"]);
    }

    private async Task<string> SaysAsync(string line)
    {
        Shardctl.Ended ended = await node.RunAsync(line);
        Assert.True(ended.ExitCode == ExitCode.Ok, ended.Error);
        return ended.Out;
    }
}
