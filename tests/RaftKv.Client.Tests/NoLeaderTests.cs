namespace RaftKv.Client.Tests;

/// <summary>Two of three nodes are dead. The error is what the third one says, whichever endpoint was tried last.</summary>
public sealed class NoLeaderTests
{
    private static readonly TimeSpan Short = TimeSpan.FromSeconds(2);

    [Fact]
    public async Task Every_kind_of_call_says_no_leader_and_not_cannot_connect()
    {
        await using FakeNode node = new(FakeReply.Problem(503, "no-leader", "not-applied"));
        using RaftKvClient client = new(new() { Endpoints = [node.Endpoint, FakeNode.Nobody(), FakeNode.Nobody()], Timeout = Short });
        Operation put = Operation.Put("k"u8.ToArray(), default);
        Func<Task<RequestError?>>[] calls =
        [
            async () => (await client.GetAsync("k")).Error,
            async () => (await client.PutAsync("k", "v")).Error,
            async () => (await client.CountAsync(new ListQuery())).Error,
            async () => (await client.BatchAsync([put])).Error,
            async () => (await client.TxnAsync(new Txn([], [put], []))).Error,
            async () => (await client.TransferLeaderAsync(1, "n1")).Error,
            async () => (await client.ListNodesAsync()).Error,
            async () => (await Assert.ThrowsAsync<ListFailedException>(async () => await client.ListAsync(new()).ToListAsync())).Error,
            async () => (await Assert.ThrowsAsync<RaftKvException>(() => client.TryAcquireLockAsync("jobs"))).Error,
        ];
        Assert.All(await Task.WhenAll(calls.Select(call => call())), error => Assert.Equal("no-leader", error?.Code));
    }

    [Fact]
    public async Task A_read_that_had_a_connection_says_no_answer_and_not_cannot_connect()
    {
        await using FakeNode node = new(FakeReply.Silence);
        using RaftKvClient client = new(new() { Endpoints = [node.Endpoint], Timeout = Short });
        Assert.Equal(RequestError.NoAnswer, (await client.GetAsync("k")).Error?.Code);
    }

    [Fact]
    public async Task An_unknown_outcome_names_the_node_that_had_the_write()
    {
        await using FakeNode node = new(FakeReply.Hangup);
        using RaftKvClient client = new(new() { Endpoints = [node.Endpoint, FakeNode.Nobody()], Timeout = Short });
        WriteResult written = await client.PutAsync("k", "v");
        Assert.Equal((RequestOutcome.Unknown, node.Endpoint), (written.Outcome, written.Error?.Endpoint));
    }

    [Theory]
    [InlineData(1)]
    [InlineData(3)]
    [InlineData(9)]
    public void A_write_that_nodes_refuse_at_their_deadline_is_rejected_on_a_slow_network_too(int endpoints)
    {
        const long RoundTripMicros = 150_000;
        RequestPlan plan = new(RequestKind.KeyedWrite, new() { Endpoints = endpoints, AnswerMarginMicros = 500_000 }, 0, seed: 1);
        PlanStep step = plan.Start(0);
        while (step.Outcome is null)
        {
            long answeredAt = step.SendAtMicros + (step.ServerTimeoutMillis * 1000L) + RoundTripMicros;
            Assert.InRange(answeredAt, 0, step.AbandonAtMicros);
            step = plan.OnAttempt(AttemptResult.Unavailable, answeredAt);
        }

        Assert.Equal(RequestOutcome.Rejected, step.Outcome);
    }
}
