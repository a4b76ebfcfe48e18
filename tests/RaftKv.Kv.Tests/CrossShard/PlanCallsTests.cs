using RaftKv.Contracts;
using static RaftKv.Kv.Tests.CrossShard.PlanRig;

namespace RaftKv.Kv.Tests.CrossShard;

public sealed class PlanCallsTests
{
    private static readonly KvRequest s_get = new(KvOperation.Get, new byte[1]);

    private readonly PlanRig _rig = new(Limits.Default with { MaxUntakenAnswerBytes = 100 });

    [Fact]
    public void Only_one_plan_at_a_time_may_exceed_a_lowered_memory_limit()
    {
        PlanCalls small = _rig.NewCalls();
        PlanCalls large = _rig.NewCalls();
        Assert.Null(Read(small, bytes: 60).Error);
        Assert.Null(Read(large, bytes: 500).Error);
        KvResponse refused = Read(small, bytes: 1);
        Assert.Equal(ErrorCode.Overloaded, refused.Error);
        Assert.Equal((100L, 561L), refused.Exceeded);

        large.Dispose();
        Assert.Equal(60, _rig.Host.HeldBytes);
        Assert.Null(Read(small, bytes: 500).Error);
    }

    [Fact]
    public void No_plan_may_exceed_the_default_memory_limit()
    {
        _rig.Host.HeldBytes = Limits.Default.MaxUntakenAnswerBytes;
        Assert.Equal(ErrorCode.Overloaded, Read(_rig.NewCalls(), bytes: 1).Error);
    }

    [Fact]
    public void An_answer_that_arrives_after_its_plan_has_ended_is_not_charged()
    {
        PlanCalls calls = _rig.NewCalls();
        calls.Send(s_get, hash: 0);
        calls.Dispose();
        _rig.Expect(KvOperation.Get, 1).Succeed(new byte[60]);
        Assert.Equal(0, _rig.Host.HeldBytes);
    }

    private KvResponse Read(PlanCalls calls, int bytes)
    {
        Pending<KvResponse> read = calls.Send(s_get, hash: 0);
        _rig.Expect(KvOperation.Get, 1).Succeed(new byte[bytes]);
        return ResultOf(read);
    }
}
