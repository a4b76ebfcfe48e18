using RaftKv.Contracts;
using RaftKv.Kv.Tests.StateMachine;
using RaftKv.Raft;

namespace RaftKv.Kv.Tests.Routing;

/// <summary>The map shows a split as soon as a replica has applied it, and batches follow.</summary>
public sealed class LiveMapTests
{
    private const ulong Cut = 1UL << 63;
    private static readonly ShardMap Initial = ShardMap.Initial(["n1"], 1, 1);
    private static readonly Dictionary<GroupId, ShardSplit> Planned = new() { [Shard.Id] = new(ShardEpoch.Initial, Cut, new GroupId(2)) };
    private readonly LiveMap _map = new(Initial);

    [Theory]
    [InlineData(1, "spans-shards")]
    [InlineData(2, "deadline")]
    public void A_refusal_for_spanning_shards_is_not_final_at_a_node_that_has_missed_the_split(ulong version, string error)
    {
        KvResponse refusal = new Conflict(ConflictKind.Spans).ToResponse("n2", new GroupId(1)) with { Epoch = new ShardEpoch(version, 1) };
        Assert.Equal(error, new LiveMap(ShardMap.Initial(["n2"], 1, 1)).AtDeadline(refusal).Error!.Code);
    }

    [Fact]
    public void A_split_shows_when_it_is_both_planned_and_applied_and_a_state_that_lags_does_not_hide_it()
    {
        Assert.False(_map.TryReach(Shard.Id, new ShardEpoch(2, 1)));
        _map.Update(Initial.Shards, Planned);
        Assert.Single(_map.Current.Shards);
        Assert.True(_map.TryReach(Shard.Id, new ShardEpoch(2, 1)));
        _map.Update(Initial.Shards, Planned);
        Assert.Equal((1UL, 2UL), (_map.Current.ByHash(Cut - 1).Id, _map.Current.ByHash(Cut).Id));
        Assert.False(_map.TryReach(Shard.Id, new ShardEpoch(3, 1)));
    }

    [Theory]
    [InlineData(KvOperation.Put)]
    [InlineData(KvOperation.Get)]
    public void A_batch_asks_again_for_exactly_the_items_that_have_moved(KvOperation operation)
    {
        byte[] lower = Entries.Keys.First(key => KeyHash.Of(key) < Cut);
        byte[] upper = Entries.Keys.First(key => KeyHash.Of(key) >= Cut);
        KvBatchPlan plan = new([new KvRequest(operation, lower), new KvRequest(operation, upper)], default, 0, _map, 1_000);
        KvBatchPart both = Assert.Single(plan.TakeParts());
        _map.Update(Initial.Shards, Planned);
        _map.TryReach(Shard.Id, new ShardEpoch(2, 1));
        plan.OnAnswer(both, new KvResponse { Items = [new() { Revision = 5 }, KvResponse.Fail(ErrorCode.WrongShard, "", "n1", Shard.Id)] });

        KvBatchPart again = Assert.Single(plan.TakeParts());
        Assert.Equal((1, KeyHash.Of(upper)), (Assert.Single(again.Positions), again.Hash));
        plan.OnAnswer(again, new KvResponse { Items = [new() { Revision = 6 }] });
        Assert.Empty(plan.TakeParts());
        Assert.Equal([5UL, 6UL], plan.Results.Select(result => result.Revision));
    }
}
