using RaftKv.Raft;

namespace RaftKv.MultiRaft.Tests.Pumps;

/// <summary>How many entries a learner that lacks a million gets in a tick.</summary>
public sealed class CatchUpPaceTests
{
    private const ulong FarLag = 10_000;
    private const ulong All = 1_000_000;
    private static readonly LogReadRequest s_request = new(new ReplicaId(4), new Term(1), new LogIndex(1), new LogIndex(All), int.MaxValue);
    private readonly CatchUpPace _pace = new();
    private LogIndex _last = new(All);

    public CatchUpPaceTests()
    {
        for (int tick = 0; tick <= 20; tick++) Tick(writes: 0);
    }

    [Fact]
    public void It_gets_half_more_than_is_written_and_then_waits_for_the_next_tick()
    {
        Assert.Equal(1_750UL, Tick(writes: 1_000));
        _pace.OnRead(1_750);
        Assert.Null(_pace.Admit(s_request, _last, FarLag));
        Assert.Equal([s_request], _pace.OnTick(_last, FarLag));
    }

    [Fact]
    public void Writes_that_are_held_up_do_not_let_it_go_at_full_speed()
    {
        Tick(writes: 1_000);
        for (int tick = 1; tick < 20; tick++) Assert.Equal(250UL, Tick(writes: 0));
        Assert.Equal(All, Tick(writes: 0));
    }

    [Fact]
    public void A_few_writes_slow_it_for_one_tick_only()
    {
        Assert.Equal(253UL, Tick(writes: 2));
        Assert.Equal(All, Tick(writes: 0));
    }

    private ulong Tick(ulong writes)
    {
        _pace.OnTick(_last += writes, FarLag);
        return _pace.Admit(s_request, _last, FarLag)!.Value.Last.Value;
    }
}
