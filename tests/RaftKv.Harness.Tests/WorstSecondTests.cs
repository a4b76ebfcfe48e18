using RaftKv.Harness.Changes;

namespace RaftKv.Harness.Tests;

/// <summary>Three seconds of ten ticks, with a write at each tick outside a stop.</summary>
public sealed class WorstSecondTests
{
    [Theory]
    [InlineData(0, 0, 10)]
    [InlineData(8, 14, 4)]
    [InlineData(1, 4, 7)]
    [InlineData(28, 40, 7)]
    [InlineData(0, 40, 0)]
    public void A_stop_counts_in_full_wherever_it_falls(int start, int end, int fewest) => Assert.Equal(
        fewest, WorstSecond.Of(Enumerable.Range(0, 40).Where(tick => tick < start || tick >= end).Select(tick => (long)tick), 0, 30, 10));
}
