using RaftKv.MultiRaft;
using RaftKv.Raft;

namespace RaftKv.Kv.Tests.Routing;

/// <summary>A read waits at a follower whose last entry has revision 7 and is not committed.</summary>
public sealed class WatermarkCatchUpTests
{
    private readonly RouterNode _node = new(Contracts.ShardMap.Initial(["n1", "n2", "n3"], 1, 3));

    [Fact]
    public void The_leader_is_asked_about_an_entry_in_the_log_only_if_no_notice_has_come_by_the_next_tick()
    {
        Read(Feature.Pairs.Level, watermark: 7);
        Assert.Empty(_node.TakeForwards());
        _node.Tick();
        ExpectReach();
    }

    [Fact]
    public void A_reservation_that_may_be_unused_is_reported_at_once()
    {
        Read(Feature.Pairs.Level, watermark: 8);
        ExpectReach();
    }

    [Fact]
    public void A_leader_that_may_send_no_notices_is_asked_at_once()
    {
        Read(Feature.UniqueLeases.Level, watermark: 7);
        ExpectReach();
    }

    private void Read(byte level, ulong watermark)
    {
        _node.Host.Connect(_node.Router, new ClusterAtLevel(level));
        _node.Knows(RouterNode.N2, RouterNode.N3);
        byte[] put = new KvRequest(KvOperation.Put, _node.KeyIn(1)).Encode();
        Entry entry = new(new LogIndex(11), new Term(6), EntryKind.Command, level, 0, 0, put) { RevisionFloor = 7 };
        _node.Receive(_node.From(2, MessageKind.Append, 6) with { Index = new(10), LogTerm = new(5), Entries = new[] { entry } });
        _node.Tick();
        byte[] get = new KvRequest(KvOperation.Get, _node.KeyIn(1)).Encode();
        _node.Forwarded(1, KvRequest.Decode(new ReadBarrier(watermark, watermark, IsExact: false).Wrap(get)));
    }

    private void ExpectReach() => Assert.Equal(KvOperation.Reach, KvRequest.Decode(Assert.Single(_node.TakeForwards()).Request).Operation);
}
