using RaftKv.Contracts;
using RaftKv.MultiRaft.Wire;
using RaftKv.Raft;
using static RaftKv.Kv.Tests.CrossShard.PlanRig;

namespace RaftKv.Kv.Tests.CrossShard;

/// <summary>Shard 1 is on one node, and shards 2 and 3 are on another.</summary>
public sealed class ShardPagesTests
{
    private static readonly KvListRequest s_range = new(HashRange.Full, default, default, 0, 10, Limits.Mebi);

    private readonly PlanRig _rig = new();

    private ShardDescription[] Shards => [.. _rig.Host.Router.Map.Current.Shards];

    [Theory]
    [InlineData(0)]
    [InlineData(7)]
    public void Shards_on_the_same_node_share_one_request(ulong count)
    {
        (Pending<EtcdPiece[]?> plan, SentCall shared) = Start();
        Piggyback third = Assert.Single(KvListRequest.Decode(shared.Request.Value).Piggybacks);
        Assert.Equal(new Piggyback(new GroupId(3), Shards[2].Epoch.Version, Watermark: Since), third);
        shared.Answer(WithPiggybacked(Counted(count)));
        Assert.Equal([1UL, 2UL, count], ResultOf(plan)!.Select(page => page.Chunk.Count));
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void A_shard_that_was_not_read_along_gets_its_own_request(bool isOlderNode)
    {
        (Pending<EtcdPiece[]?> plan, SentCall shared) = Start();
        shared.Answer(isOlderNode ? PageOf(2) : WithPiggybacked(null));
        _rig.Expect(KvOperation.EtcdList, 3).Answer(PageOf(3));
        Assert.Equal([1UL, 2UL, 3UL], ResultOf(plan)!.Select(page => page.Chunk.Count));
    }

    [Fact]
    public void A_shard_that_has_split_since_the_plan_looked_it_up_gets_its_own_request()
    {
        ShardDescription outdated = Shards[1];
        _rig.SplitShard2();
        new ShardPages(_rig.NewCalls(), Since).ReadAllAsync(s_range, [Shards[2], outdated]);
        _rig.ExpectAll(KvOperation.EtcdList, 3, 2);
    }

    [Fact]
    public void A_disputed_shard_gets_its_own_request()
    {
        _rig.SplitShard2();
        _rig.Router.Disputed = new(new Dictionary<GroupId, string> { [new(3)] = "its replicas differ" });
        new ShardPages(_rig.NewCalls(), Since).ReadAllAsync(s_range, Shards);
        _rig.ExpectAll(KvOperation.EtcdList, 1, 2, 3);
    }

    private static KvListChunk Counted(ulong count) => new(HashRange.Full, Since, null, count, []);

    private static KvResponse PageOf(ulong count) => new() { Value = new EtcdPiece(Counted(count), default).Encode() };

    private static KvResponse WithPiggybacked(KvListChunk? chunk)
    {
        ByteWriter answers = new();
        Piggyback.WriteAnswer(answers, chunk, rows: default);
        return PageOf(2) with { Items = [new KvResponse { Value = answers.ToArray() }] };
    }

    private (Pending<EtcdPiece[]?> Plan, SentCall Shared) Start()
    {
        _rig.SplitShard2();
        Pending<EtcdPiece[]?> plan = new ShardPages(_rig.NewCalls(), Since).ReadAllAsync(s_range, Shards);
        SentCall[] reads = _rig.ExpectAll(KvOperation.EtcdList, 1, 2);
        reads[0].Answer(PageOf(1));
        return (plan, reads[1]);
    }
}
