namespace RaftKv.MultiRaft.Tests;

public sealed class GrowingTimeoutTests
{
    private readonly GrowingTimeout _timeout = new(firstMicros: 500, maxMicros: 2_500);

    [Fact]
    public void It_doubles_up_to_its_cap_and_starts_afresh_after_a_success()
    {
        foreach (long micros in (long[])[500, 1_000, 2_000, 2_500, 2_500])
        {
            Assert.Equal(micros, _timeout.Micros);
            _timeout.OnEnded(hasTimedOut: true);
        }

        _timeout.OnEnded(hasTimedOut: false);
        Assert.Equal(500, _timeout.Micros);
    }

    [Theory]
    [InlineData(10, 500)]
    [InlineData(300, 600)]
    [InlineData(9_000, 2_500)]
    public void It_follows_the_last_attempt_within_its_bounds(long elapsedMicros, long micros)
    {
        _timeout.Grow();
        _timeout.AllowTwice(elapsedMicros);
        Assert.Equal(micros, _timeout.Micros);
    }

    [Theory]
    [InlineData(0, 1)]
    [InlineData(2, 4)]
    [InlineData(4, 8)]
    [InlineData(31, 8)]
    [InlineData(32, 8)]
    public void The_factor_stays_at_its_cap_after_any_number_of_failures(int failures, int factor) =>
        Assert.Equal(factor, GrowingTimeout.FactorAfter(failures, maxFactor: 8));
}
