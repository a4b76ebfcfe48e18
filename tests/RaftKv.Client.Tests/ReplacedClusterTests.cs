namespace RaftKv.Client.Tests;

/// <summary>What resumes by revision, at nodes that name their cluster and at nodes of release 1.2, which do not.</summary>
public sealed class ReplacedClusterTests
{
    private const string Header = "RaftKv-Cluster";
    private const string Created = "event: created\nid: 4\ndata: {}\n\n";

    private static readonly FakeReply s_open = new(200, Created) { IsUnfinished = true };

    [Fact]
    public async Task A_watch_sends_the_last_identity_that_it_has_learned_even_past_an_older_node()
    {
        Queue<FakeReply> replies = new([new(200, Created, (Header, "b")), new(200, Created), Refusal(410, "cluster-replaced")]);
        await using FakeNode node = new(_ => replies.Dequeue());
        using RaftKvClient client = ClientOf(node);
        Task watch = client.WatchAsync(WatchQuery.OfKey("k") with { Cluster = "a" }).FirstAsync().AsTask();
        WatchCompactedException ended = await Assert.ThrowsAsync<WatchCompactedException>(() => watch);
        Assert.Equal(("cluster-replaced", 5UL), (ended.Error.Code, ended.NextRevision));
        Assert.Equal(["a", "b", "b"], node.Requests.Select(request => request.Headers[Header]));
    }

    [Fact]
    public async Task A_watch_that_reconnects_outlasts_a_dispute()
    {
        const string Later = Created + "event: change\nid: 5\ndata: {\"events\":[{\"op\":\"delete\",\"key\":\"k\"}]}\n\n";
        Queue<FakeReply> replies = new([new(200, Created), Refusal(409, "shard-disputed"), new(200, Later) { IsUnfinished = true }]);
        await using FakeNode node = new(_ => replies.Dequeue());
        using RaftKvClient client = ClientOf(node);
        Assert.Equal(5UL, (await client.WatchAsync(WatchQuery.OfKey("k")).FirstAsync()).Revision);
    }

    [Fact]
    public async Task An_older_node_that_has_not_reached_the_resumed_revision_is_of_another_cluster()
    {
        await using FakeNode node = new(request => IsResumed(request) ? Refusal(400, "bad-revision") : new(200, Created));
        using RaftKvClient client = ClientOf(node);
        Task watch = client.WatchAsync(WatchQuery.OfKey("k")).FirstAsync().AsTask();
        Assert.Equal("cluster-replaced", (await Assert.ThrowsAsync<WatchCompactedException>(() => watch)).Error.Code);

        Task ahead = client.WatchAsync(WatchQuery.OfKey("k") with { StartRevision = 9 }).FirstAsync().AsTask();
        Assert.Equal("bad-revision", (await Assert.ThrowsAsync<RaftKvException>(() => ahead)).Error.Code);
    }

    [Theory]
    [InlineData("a", "a", "first")]
    [InlineData("a", "", "second")]
    [InlineData("", "a", "second")]
    [InlineData("", "", "second")]
    public async Task A_mirror_lists_again_unless_both_nodes_name_their_cluster(string before, string after, string key)
    {
        Queue<string> keys = new(["first", "second"]);
        const string Later = Created + "event: change\nid: 5\ndata: {\"events\":[{\"op\":\"delete\",\"key\":\"k\"}]}\n\n";
        await using FakeNode node = new(request => !IsWatch(request)
            ? new(200, $$"""{"items":[{"key":"{{keys.Dequeue()}}","value":"1"}]}""")
            : IsResumed(request) ? new(200, Later, (Header, after)) { IsUnfinished = true } : new(200, Created, (Header, before)));
        using RaftKvClient client = ClientOf(node);
        await using PrefixMirror mirror = await client.MirrorAsync("");
        PrefixSnapshot copy = await mirror.FollowAsync().FirstAsync(one => one.Revision == 5).AsTask().WaitAsync(ManualTime.Limit);
        Assert.Equal([key], copy.Keys);
        Assert.Equal(before, node.Requests[1].Headers.GetValueOrDefault(Header, ""));
    }

    [Fact]
    public async Task An_observer_reads_the_leader_again_after_it_has_reconnected()
    {
        bool isReplaced = false;
        await using FakeNode node = new(request =>
        {
            isReplaced |= IsResumed(request);
            if (IsWatch(request)) return isReplaced ? s_open : new(200, Created);
            return isReplaced ? Refusal(404, "not-held") : new(200, """{"lease":"a","fence":"5:jobs/a"}""");
        });
        using RaftKvClient client = ClientOf(node);
        LockHolder?[] leaders = await client.ObserveAsync("jobs").Take(2).ToArrayAsync().AsTask().WaitAsync(ManualTime.Limit);
        Assert.Equal([5UL, null], leaders.Select(leader => leader?.Fence.Token));
    }

    private static bool IsWatch(FakeRequest request) => request.Target.StartsWith("/v1/watch", StringComparison.Ordinal);

    private static bool IsResumed(FakeRequest request) => request.Headers.ContainsKey("Last-Event-ID");

    private static FakeReply Refusal(int status, string code) => FakeReply.Problem(status, code, null, retryable: false);

    private static RaftKvClient ClientOf(FakeNode node) =>
        new(new RaftKvClientOptions { Endpoints = [node.Endpoint], Timeout = ManualTime.Limit });
}
