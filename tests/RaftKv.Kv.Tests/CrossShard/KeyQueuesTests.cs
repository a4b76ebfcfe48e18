using RaftKv.Kv.Tests.StateMachine;
using static RaftKv.Kv.Tests.CrossShard.PlanRig;

namespace RaftKv.Kv.Tests.CrossShard;

public sealed class KeyQueuesTests
{
    private readonly PlanRig _rig = new();

    [Fact]
    public void Writers_of_one_key_take_turns_in_arrival_order_and_do_not_delay_other_keys()
    {
        QueuePlace first = Enqueue("a");
        QueuePlace second = Enqueue("a");
        QueuePlace third = Enqueue("a");
        Assert.True(ResultOf(Enqueue("b").Turn));
        Assert.False(second.Turn.IsCompleted);
        Finish(first);
        Assert.True(ResultOf(second.Turn));
        Assert.False(third.Turn.IsCompleted);
        Finish(second);
        Assert.True(ResultOf(third.Turn));
    }

    [Fact]
    public void Readers_wait_for_a_writer_but_not_for_each_other()
    {
        QueuePlace writer = Enqueue("a");
        QueuePlace[] readers = [Enqueue("a", KeyUse.Read), Enqueue("a", KeyUse.Read)];
        Assert.All(readers, reader => Assert.False(reader.Turn.IsCompleted));
        Finish(writer);
        Assert.All(readers, reader => Assert.True(ResultOf(reader.Turn)));
    }

    [Fact]
    public void A_waiter_gives_up_before_its_deadline_without_letting_its_successor_start_early()
    {
        QueuePlace running = Enqueue("a");
        QueuePlace hurried = Enqueue("a", deadlineMicros: 1_000_000);
        QueuePlace successor = Enqueue("a");
        _rig.Advance(749_999);
        Assert.False(hurried.Turn.IsCompleted);
        _rig.Advance(1);
        Assert.False(ResultOf(hurried.Turn));
        Finish(hurried);
        Assert.False(successor.Turn.IsCompleted);
        Finish(running);
        Assert.True(ResultOf(successor.Turn));
    }

    [Fact]
    public void Deletes_of_the_same_range_take_turns()
    {
        UsedRange prefix = new(EtcdRange.OfPrefix(Entries.Bytes("a")), KeyUse.Delete);
        QueuePlace first = Enqueue(prefix);
        QueuePlace second = Enqueue(prefix);
        Assert.False(second.Turn.IsCompleted);
        Finish(first);
        Assert.True(ResultOf(second.Turn));
    }

    private QueuePlace Enqueue(string key, KeyUse use = KeyUse.Put, long deadlineMicros = TimeoutMicros) =>
        Enqueue(new UsedRange(new EtcdRange(Entries.Bytes(key), null), use), deadlineMicros);

    private QueuePlace Enqueue(UsedRange used, long deadlineMicros = TimeoutMicros)
    {
        QueuePlace place = _rig.Coordinator.Queues.Enter([used], compared: [], deadlineMicros);
        _rig.Advance(0);
        return place;
    }

    private void Finish(QueuePlace transaction)
    {
        transaction.End(attempt: null);
        _rig.Advance(0);
    }
}
