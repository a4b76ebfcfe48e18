using Microsoft.Extensions.Time.Testing;
using RaftKv.Node.Cluster;

namespace RaftKv.Node.Tests.Telemetry;

public sealed class LastBackupTests
{
    private const long Start = 1_800_000_000_000;

    private readonly FakeTimeProvider _time = new(DateTimeOffset.FromUnixTimeMilliseconds(Start));
    private readonly List<long> _told = [];
    private readonly List<long> _saved = [];

    [Fact]
    public void Nothing_is_sent_or_written_until_a_backup_is_reported()
    {
        LastBackup last = Make(saved: null);
        last.Tell();
        last.OnReported(ulong.MaxValue);
        last.Save();
        Assert.Equal((null, 0, 0), (last.AgeMillis, _told.Count, _saved.Count));
    }

    [Fact]
    public void The_newest_time_counts_whoever_tells_it_and_however_late()
    {
        LastBackup last = Make(saved: Start - 9_000);
        Assert.Equal(9_000, last.AgeMillis);
        last.OnReported(5_000);
        _time.Advance(TimeSpan.FromMinutes(1));
        last.OnHeard(Start - 7_000);
        Assert.Equal(65_000, last.AgeMillis);
        last.OnHeard(Start);
        last.Tell();
        Assert.Equal([Start - 5_000, Start], _told);
    }

    [Fact]
    public void Frequent_reports_are_sent_once_a_second_and_written_every_ten_and_at_the_end()
    {
        LastBackup last = Make(saved: null);
        for (int i = 0; i < 250; i++)
        {
            last.OnReported(0);
            _time.Advance(TimeSpan.FromMilliseconds(100));
        }

        last.Save();
        Assert.Equal(25, _told.Count);
        Assert.Equal([Start, Start + 10_000, Start + 20_000, Start + 24_900], _saved);
    }

    [Fact]
    public void A_time_from_a_clock_that_was_far_ahead_hides_nothing()
    {
        LastBackup last = Make(saved: Start + 3_600_000);
        Assert.Null(last.AgeMillis);
        last.OnReported(2_000);
        last.OnHeard(long.MaxValue);
        Assert.Equal(2_000, last.AgeMillis);
        Assert.Equal([Start - 2_000], _saved);
    }

    private LastBackup Make(long? saved) => new(saved, _time, _told.Add, _saved.Add);
}
