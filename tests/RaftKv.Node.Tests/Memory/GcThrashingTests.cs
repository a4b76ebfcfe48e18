using RaftKv.Contracts;
using RaftKv.Node.Native;

namespace RaftKv.Node.Tests.Memory;

public sealed class GcThrashingTests
{
    private readonly GcThrashing _thrashing = new(default);
    private GcSample _total;

    [Fact]
    public void A_process_that_only_collects_is_thrashing_after_five_intervals()
    {
        for (int i = 0; i < 4; i++)
            Assert.False(Pass(seconds: 1, pausedSeconds: 0.9, allocatedBytes: 1_000));
        Assert.True(Pass(seconds: 1, pausedSeconds: 0.9, allocatedBytes: 1_000));
    }

    [Theory]
    [InlineData(0, 0)]
    [InlineData(0.5, 0)]
    [InlineData(0.99, Limits.Mebi)]
    public void A_process_that_mostly_runs_or_still_allocates_is_not(double pausedSeconds, long allocatedBytes)
    {
        for (int i = 0; i < 100; i++)
            Assert.False(Pass(seconds: 1, pausedSeconds, allocatedBytes));
    }

    [Fact]
    public void Long_pauses_with_progress_between_them_do_not_add_up()
    {
        for (int i = 0; i < 100; i++)
        {
            Assert.False(Pass(seconds: 60, pausedSeconds: 60, allocatedBytes: 0));
            Assert.False(Pass(seconds: 1, pausedSeconds: 0, allocatedBytes: 0));
        }
    }

    private bool Pass(double seconds, double pausedSeconds, long allocatedBytes)
    {
        _total = new(
            _total.Time + TimeSpan.FromSeconds(seconds),
            _total.Paused + TimeSpan.FromSeconds(pausedSeconds),
            _total.AllocatedBytes + allocatedBytes
        );
        return _thrashing.Observe(_total);
    }
}
