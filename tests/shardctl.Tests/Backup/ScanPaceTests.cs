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
            pause = pace.PauseAfter(now, 1_000, page, (long)(changesPerSecond * now.TotalSeconds));
        }

        Assert.Equal(periodMillis, (page + pause).TotalMilliseconds, tolerance: 0.01);
    }
}
