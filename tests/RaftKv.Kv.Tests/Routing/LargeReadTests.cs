using RaftKv.MultiRaft;

namespace RaftKv.Kv.Tests.Routing;

/// <summary>A turn of APPLY serves only a budget of large reads, so that a crowd of them does not hold up small calls.</summary>
public sealed class LargeReadTests
{
    private const int Rows = Applier.MaxScannedKeys / 2;

    private readonly RouterNode _node = RouterNode.Alone();

    [Fact]
    public void A_get_overtakes_a_crowd_that_lists_leases()
    {
        for (int id = 1; id <= Rows; id++)
            Grant(LeaseName.Of(id));
        ExpectTwoPerTurn(new LeaseRequest([default]).As(KvOperation.ListLeases));
    }

    [Fact]
    public void A_get_overtakes_a_crowd_that_sends_batches_of_gets()
    {
        KvRequest get = new(KvOperation.Get, _node.KeyIn(1));
        KvGets gets = new(MaxValueBytes: 1_000, [.. Enumerable.Repeat(get, Rows)]);
        ExpectTwoPerTurn(new KvRequest(KvOperation.GetMany, default, gets.Encode()));
    }

    private void Grant(LeaseName lease) => Assert.Null(_node.Call(new LeaseRequest([lease], 60_000).As(KvOperation.Grant)).Ended.Error);

    private void ExpectTwoPerTurn(KvRequest large)
    {
        _node.IsApplyPaused = true;
        TestCall[] crowd = [.. Enumerable.Range(0, 10).Select(_ => _node.Call(large))];
        TestCall get = _node.Get();
        _node.Host.Applier.RunOnce();
        _node.Settle();
        Assert.Null(get.Ended.Error);
        Assert.Equal(2, crowd.Count(static call => call.Response is not null));

        _node.IsApplyPaused = false;
        _node.Settle();
        Assert.All(crowd, static call => Assert.Null(call.Ended.Error));
    }
}
