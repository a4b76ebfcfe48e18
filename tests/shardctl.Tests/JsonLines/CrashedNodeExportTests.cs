using System.Collections.Concurrent;
using System.Globalization;
using System.Text.Json.Nodes;
using RaftKv.Client;

namespace RaftKv.Shardctl.Tests.JsonLines;

/// <summary><c>export --data-dir</c> of real nodes that were killed.</summary>
public sealed class CrashedNodeExportTests
{
    private const int Writers = 16,
        KeysPerWriter = 8;

    [Fact]
    public async Task The_export_has_the_last_acknowledged_puts()
    {
        await using TestCluster cluster = await TestCluster.StartAsync(1, shards: 8);
        NodeUnderTest node = cluster.Nodes[0];
        using RaftKvClient client = new(node.Url.Authority);
        for (int i = 0; i < 40; i++)
            (await client.PutAsync($"k{i}", "v")).EnsureSuccess();
        await node.KillAsync();

        Shardctl.Ended exported = await Shardctl.RunAsync("export", "--data-dir", node.Directory);
        Assert.Equal((ExitCode.Ok, 40), (exported.ExitCode, exported.Out.Count(letter => letter == '\n')));
    }

    /// <summary>Each writer stores a counter in keys of several shards. The kill finds their transactions in every stage.</summary>
    [Fact, Trait("Stage", "long")]
    public async Task The_export_has_every_acknowledged_transaction_and_no_half_of_one()
    {
        await using TestCluster cluster = await TestCluster.StartAsync(1, shards: 8);
        NodeUnderTest node = cluster.Nodes[0];
        ConcurrentDictionary<int, int> acknowledged = new();
        for (int kills = 0; kills < 3; kills++)
        {
            if (kills > 0)
                node.Start();
            await cluster.WaitReadyAsync();
            await WriteUntilKilledAsync(node, acknowledged);

            Shardctl.Ended exported = await Shardctl.RunAsync("export", "--data-dir", node.Directory);
            Assert.True(exported.ExitCode == ExitCode.Ok, exported.Error);
            ILookup<string, int> counters = exported
                .Out.Split('\n', StringSplitOptions.RemoveEmptyEntries)
                .Select(line => JsonNode.Parse(line)!)
                .ToLookup(key => $"{key["key"]}".Split('/')[0], key => int.Parse($"{key["value"]}", CultureInfo.InvariantCulture));
            foreach (var (writer, count) in acknowledged)
            {
                Assert.Equal(KeysPerWriter, counters[$"{writer}"].Count());
                Assert.InRange(Assert.Single(counters[$"{writer}"].Distinct()), count, count + 1);
            }
        }
    }

    [Fact, Trait("Stage", "long")]
    public async Task One_of_several_replicas_is_exported_only_on_request()
    {
        await using TestCluster cluster = await TestCluster.StartAsync(3);
        NodeUnderTest node = cluster.Nodes[0];
        using RaftKvClient client = new(node.Url.Authority);
        await client.PutAsync("a", "1");
        await cluster.WaitLevelAsync();
        await node.KillAsync();

        Shardctl.Ended refused = await Shardctl.RunAsync("export", "--data-dir", node.Directory);
        Assert.Equal(ExitCode.Unhealthy, refused.ExitCode);
        Assert.StartsWith("{\"exportFailed\":", refused.Out, StringComparison.Ordinal);
        Assert.Contains("--consistency stale", refused.Error, StringComparison.Ordinal);
        foreach (string option in (string[])["--consistency=stale", "--with-uncommitted"])
        {
            Shardctl.Ended stale = await Shardctl.RunAsync("export", "--data-dir", node.Directory, option);
            Assert.Equal((ExitCode.Ok, """{"key":"a","value":"1"}""" + "\n"), (stale.ExitCode, stale.Out));
        }
    }

    /// <summary>The writer that completes its tenth transaction last kills the node as soon as it has the acknowledgement.</summary>
    private static async Task WriteUntilKilledAsync(NodeUnderTest node, ConcurrentDictionary<int, int> acknowledged)
    {
        using RaftKvClient client = new(node.Url.Authority);
        using CancellationTokenSource stop = new();
        int warmWriters = 0;
        Task all = Task.WhenAll(Enumerable.Range(0, Writers).Select(WriteAsync));
        await Assert.ThrowsAnyAsync<OperationCanceledException>(() => all.WaitAsync(Wait.Limit));

        async Task WriteAsync(int writer)
        {
            for (int done = 1; ; done++)
            {
                stop.Token.ThrowIfCancellationRequested();
                int count = acknowledged.GetValueOrDefault(writer) + 1;
                Txn txn = new([], [.. Enumerable.Range(0, KeysPerWriter).Select(key => Operation.Put($"{writer}/{key}", $"{count}"))], []);
                if ((await client.TxnAsync(txn, stop.Token)).Outcome == RequestOutcome.Applied)
                    acknowledged[writer] = count;
                if (done != 10 || Interlocked.Increment(ref warmWriters) < Writers)
                    continue;
                await node.KillAsync();
                await stop.CancelAsync();
            }
        }
    }
}
