using RaftKv.Shardctl.Backup;

namespace RaftKv.Shardctl.Tests.Backup;

public sealed class ScanPaceTests
{
    /// <summary>Pages of 1,000 bytes are allowed every 10 ms. The answer is the time from one page to the next, after a hundred.</summary>
    [Theory]
    [InlineData(true, 0, 5, 10)]
    [InlineData(true, 400, 5, 10)]
    [InlineData(true, 2_000, 5, 50)]
    [InlineData(true, 2_000, 500, 1_500)]
    [InlineData(false, 2_000, 5, 10)]
    public void A_scan_at_the_default_rate_yields_to_many_writes(bool yields, int changesPerSecond, int pageMillis, int periodMillis)
    {
        ScanPace pace = new(new ScanRate(100_000, yields));
        (TimeSpan now, TimeSpan page, TimeSpan pause) = (TimeSpan.Zero, TimeSpan.FromMilliseconds(pageMillis), TimeSpan.Zero);
        for (int pages = 0; pages < 100; pages++)
        {
            now += pause + page;
            pace.OnPage(now, 1_000, page, (long)(changesPerSecond * now.TotalSeconds));
            pause = pace.PauseBefore(now, pagesInFlight: 0)!.Value;
        }

        Assert.Equal(periodMillis, (page + pause).TotalMilliseconds, tolerance: 0.01);
    }

    [Theory]
    [InlineData(true, 3, 0, 1)]
    [InlineData(true, 3, 1_000, 1)]
    [InlineData(false, 1, 1_000, 8)]
    [InlineData(false, 30, 0, 16)]
    public void Only_a_chosen_rate_asks_for_several_pages_at_once(bool yields, int endpoints, long changesPerSecond, int expected)
    {
        ScanPace pace = new(new ScanRate(100_000, yields) { Endpoints = endpoints });
        pace.OnPage(TimeSpan.FromSeconds(1), 1_000, TimeSpan.Zero, changesPerSecond);
        Assert.Equal(expected, Enumerable.Range(0, 100).Count(inFlight => pace.PauseBefore(TimeSpan.FromSeconds(9), inFlight) is not null));
    }

    [Fact]
    public void Pages_in_flight_count_against_the_rate() =>
        Assert.Equal(TimeSpan.FromSeconds(0.75), new ScanPace(new ScanRate(100_000)).PauseBefore(TimeSpan.Zero, pagesInFlight: 3));
}
