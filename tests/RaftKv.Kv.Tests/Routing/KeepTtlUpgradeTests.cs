using RaftKv.Contracts;
using RaftKv.Kv.Tests.StateMachine;
using RaftKv.MultiRaft;

namespace RaftKv.Kv.Tests.Routing;

/// <summary>Release 1.6 would take <see cref="KvRequest.KeepTtl"/> for an endless TTL, so it must never see one.</summary>
public sealed class KeepTtlUpgradeTests
{
    private static readonly KvRequest s_put = new(KvOperation.Put, Entries.Bytes("a"), TtlMillis: KvRequest.KeepTtl);
    private static readonly KvRequest s_txn = new(KvOperation.Txn, default, new KvTxn([], [], [s_put]).Encode());

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void A_leader_logs_it_only_once_the_upgrade_is_final(bool isInTransaction)
    {
        KvRequest request = isInTransaction ? s_txn : s_put;
        RouterNode node = RouterNode.LeaderOfThree();
        node.Host.Connect(node.Router, new ClusterAtLevel(Releases.V1_6.Level));
        TestCall held = node.Call(request);
        Assert.Equal(11UL, node.Group.LastIndex.Value);
        Assert.Same(ErrorCode.UpgradeUnfinished, held.Ended.Error);

        node.Host.Connect(node.Router, new ClusterAtLevel(Releases.V1_7.Level));
        node.Call(request);
        Assert.Equal(12UL, node.Group.LastIndex.Value);
    }

    [Fact]
    public void It_is_not_forwarded_to_a_leader_of_release_1_6()
    {
        RouterNode node = RouterNode.FollowerOfN2();
        node.Links.OlderProtocols[RouterNode.N2] = Releases.V1_6.Protocol;
        TestCall refused = node.Call(s_put);
        Assert.Empty(node.TakeForwards());
        Assert.Same(ErrorCode.UpgradeUnfinished, refused.Ended.Error);

        node.Links.OlderProtocols.Clear();
        node.Call(s_put);
        Assert.Single(node.TakeForwards());
    }

    [Fact]
    public void It_is_found_in_every_request_that_can_carry_a_put()
    {
        KvRequest[] carriers =
        [
            new(KvOperation.Batch, default, new KvBatch(0, [new KvBatchItem(0, s_put)]).Encode()),
            new TxnPart(default, 1, s_txn.Encode()).As(KvOperation.Prepare),
            new TxnPart(default, 1, s_put.Encode()) { IsWhole = true }.As(KvOperation.Finish),
        ];
        Assert.All(carriers, request => Assert.True(KvRequest.KeepsTtl(request.Encode())));
        Assert.False(KvRequest.KeepsTtl((s_put with { TtlMillis = 5_000 }).Encode()));
    }
}
