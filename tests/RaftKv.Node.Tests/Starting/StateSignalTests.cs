using RaftKv.Node.Cluster;
using RaftKv.Node.Native;

namespace RaftKv.Node.Tests.Starting;

public sealed class StateSignalTests
{
    private readonly StateSignal _signal = new();

    private static long InAnHour => BootClock.DeadlineIn(3_600_000);

    [Fact]
    public async Task A_state_that_arrives_during_the_check_is_not_missed()
    {
        int checks = 0;
        Assert.True(await _signal.TryAwaitAsync(IsThirdCheck, InAnHour, default).WaitAsync(Wait.Limit));

        bool IsThirdCheck()
        {
            _signal.OnState();
            return ++checks == 3;
        }
    }

    [Fact]
    public async Task A_wait_ends_at_its_deadline_or_when_its_caller_has_gone()
    {
        Assert.False(await _signal.TryAwaitAsync(() => false, BootClock.DeadlineIn(5), default).WaitAsync(Wait.Limit));
        using CancellationTokenSource gone = new();
        Task waiting = _signal.TryAwaitAsync(() => false, InAnHour, gone.Token);
        await gone.CancelAsync();
        await Assert.ThrowsAnyAsync<OperationCanceledException>(() => waiting.WaitAsync(Wait.Limit));
    }
}
