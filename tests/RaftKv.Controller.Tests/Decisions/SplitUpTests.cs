using RaftKv.MultiRaft.Wire;

namespace RaftKv.Controller.Tests;

public sealed class SplitUpTests
{
    private Script _script = WithShards(1);

    private ClusterState State => _script.Cluster.State;

    [Theory]
    [InlineData(1, 8)]
    [InlineData(1, 7)]
    [InlineData(3, 9)]
    [InlineData(4, 100)]
    public void A_multiple_of_the_current_number_gives_equal_shards(int before, int after)
    {
        _script = WithShards(before);
        Assert.Empty(RisksOf(after));
        _script.Run($"ask split-up {after} confirm");
        Finish();
        AssertEqualShards(after);
    }

    [Fact]
    public void Another_number_is_reached_with_a_warning()
    {
        _script = WithShards(4);
        Assert.EndsWith("100% wider than the narrowest", Assert.Single(RisksOf(6)));
        _script.Run("ask split-up 6");
        Finish();
        Assert.Equal(6, State.DataShards);
    }

    [Fact]
    public void The_request_can_be_repeated_while_it_runs_after_a_cancellation_and_when_it_is_done()
    {
        ulong id = Ask("split-up 6 confirm").Operation!.Id;
        Step();
        Assert.Equal(id, Ask("split-up 6 confirm").Operation!.Id);
        _script.Run($"ask cancel {id}");
        Finish();
        Assert.Equal(2, State.DataShards);
        for (int i = 0; i < 2; i++)
        {
            _script.Run("ask split-up 6");
            Finish();
            AssertEqualShards(6);
        }
    }

    [Fact]
    public void A_split_waits_for_free_space_and_large_shards_take_turns()
    {
        _script = WithShards(2);
        _script.Run("shard 1,2 size 100; room b 50; ask split-up 4");
        Step();
        Assert.StartsWith("shard 1: it needs 100 MiB of free space on b", SplitUp.Awaited(_script.Cluster.View(), 4));
        _script.Run("room b 5000");
        Step();
        Assert.Equal([OperationKind.SplitUp, OperationKind.Split], State.Open.Select(static open => open.Kind));
    }

    [Theory]
    [InlineData(1, "", "split-up 8", "Confirm it with --confirm")]
    [InlineData(1, "ask split-up 8 confirm", "set Revisions 0", "is splitting the shards up to 8")]
    [InlineData(4, "", "split-up 4096", "is 4096, and must be 2 to 4095")]
    [InlineData(4, "", "split-up 3", "merge --down-to 3")]
    [InlineData(4, "release 1.4", "split-up 8", "a split up to a number of shards cannot be used until the cluster's upgrade is final")]
    [InlineData(4, "ask split-up 8", "split-up 16", "is splitting the shards up to 8")]
    [InlineData(4, "sequence; ask split-up 8", "merge 2", "is splitting the shards up to 8")]
    [InlineData(4, "sequence; ask merge-down 2", "split-up 8", "is merging the shards down to 2")]
    [InlineData(4, "sequence; ask merge 2", "split-up 8", "shard 2 is being merged")]
    public void A_refusal_says_why(int shards, string setup, string request, string detail)
    {
        _script = WithShards(shards);
        _script.Run(setup);
        Assert.Contains(detail, Ask(request).Detail);
    }

    private static Script WithShards(int count) => new($"nodes a b c; shards abc*{count + 1}; release 1.5");

    private CommandResult Ask(string request) => _script.Ask(Script.Parse(request.Split(' ')));

    private IReadOnlyList<string> RisksOf(int count) => Risks.Of(_script.Cluster.View(), new(CommandKind.SplitUp) { ShardCount = count });

    /// <summary>Runs one round of a controller that has just read its state from disk.</summary>
    private void Step()
    {
        ByteWriter bytes = new();
        StateCodec.Write(bytes, State);
        ByteReader reader = new(bytes.ToArray());
        _script.Cluster.State = StateCodec.ReadState(ref reader);
        _script.Run("rounds 1");
        _script.Cluster.Commit(Bookkeeping.Of(_script.Cluster.View()));
    }

    private void Finish()
    {
        for (int round = 0; round < 500 && !State.Open.IsEmpty; round++)
            Step();
        Assert.Empty(State.Open);
    }

    private void AssertEqualShards(int count) =>
        Assert.All(State.Descriptions(), shard =>
            Assert.Equal(1.0 / count, (shard.Range.Last - shard.Range.Start) / (double)ulong.MaxValue, 1e-9)
        );
}
