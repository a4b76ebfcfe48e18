using RaftKv.Contracts;
using RaftKv.MultiRaft;
using RaftKv.Raft;

namespace RaftKv.Kv.Tests.Routing;

/// <summary>A stale list finds the keys of a node wherever a merge or a split has stopped. Each of two shards has one key.</summary>
public sealed class StaleListTests
{
    private readonly RouterNode _node = RouterNode.Alone(shards: 2);
    private readonly ShardMerge _merge;

    public StaleListTests()
    {
        _node.Put(shard: 1);
        _node.Put(shard: 2);
        _node.AdoptSequencer();
        MergeSide[] sides = [.. _node.Map.Shards.Select(static shard => new MergeSide(new GroupId(shard.Id), shard.Epoch, shard.Range))];
        _merge = new ShardMerge(sides[0], sides[1]);
    }

    [Fact]
    public void A_sealed_source_serves_a_stale_list_but_no_stale_get()
    {
        foreach (MergeStepKind kind in (MergeStepKind[])[MergeStepKind.Hold, MergeStepKind.Seal])
        {
            byte[] step = new MergeStep(kind, _merge).ToRequest().Encode();
            _node.Host.Worker.Propose(_node.Now, _merge.Source.Shard, Releases.Newest.Level, step, null);
        }

        _node.Tick();
        Assert.Null(_node.Call(new KvRequest(KvOperation.Get, _node.KeyIn(2), Consistency: KvConsistency.Stale)).Response);
        Assert.Equal(2UL, CountStale());
    }

    [Fact]
    public void The_source_serves_while_the_map_shows_a_merge_that_the_target_has_not_applied()
    {
        _node.Router.UpdateMap(_node.Map.Shards, new Dictionary<GroupId, ShardSplit>(), [_merge]);
        Assert.True(_node.Router.Map.TryReach(_merge.Target.Shard, _merge.MergedEpoch));
        Assert.Equal(2UL, CountStale());
    }

    [Fact]
    public void The_parent_serves_while_the_map_shows_a_split_that_it_has_not_applied()
    {
        var (parent, epoch, _) = _merge.Target;
        _node.Router.UpdateMap(_node.Map.Shards, new Dictionary<GroupId, ShardSplit> { [parent] = new(epoch, 1 << 24, new GroupId(3)) });
        Assert.True(_node.Router.Map.TryReach(parent, epoch with { Version = epoch.Version + 1 }));
        Assert.Equal(2UL, CountStale());
    }

    private ulong CountStale()
    {
        KvListPlan plan = new(new KvListQuery(default, default, CountOnly: true) { IsStale = true }, _node.Router.Map.Current, Limits.Mebi);
        while (plan.TakeParts() is [_, ..] parts)
        {
            foreach (KvListPart part in parts)
            {
                TestCall call = new(KvRequest.Decode(part.Request), _node.Now + 5_000_000, part.Hash);
                _node.Host.Worker.PostCompletion(call);
                _node.Settle();
                plan.OnAnswer(part, call.Ended);
            }
        }

        Assert.Null(plan.Failure);
        return plan.Count;
    }
}
