using RaftKv.Backup;
using RaftKv.Client;
using RaftKv.Shardctl.Backup;

namespace RaftKv.Shardctl.Tests.Backup;

public sealed class ClusterSourceTests
{
    /// <summary>After the exit code of a usage error, an agent turns to the cluster that answers.</summary>
    [Theory]
    [InlineData(0, ExitCode.Usage)]
    [InlineData(2, ExitCode.Unhealthy)]
    public async Task A_node_of_another_cluster_does_not_speak_for_endpoints_that_are_down(int down, int expected)
    {
        await using FakeNode stranger = new(FakeReply.Problem(400, "bad-argument", outcome: null, retryable: false));
        using NodeClient client = new(TimeSpan.FromSeconds(7));
        ClientEndpoint[] endpoints = [.. Enumerable.Range(0, down).Select(_ => FakeNode.Nobody()), stranger.Endpoint];
        ClusterSource source = new(client, endpoints, patience: TimeSpan.Zero, TestContext.Current.CancellationToken);
        CommandException failure = await Assert.ThrowsAsync<CommandException>(() => source.AskAsync(new(BackupTopic.Head, 7)));
        Assert.Equal(expected, failure.ExitCode);
    }
}
