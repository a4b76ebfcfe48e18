namespace RaftKv.Shardctl.Backup;

/// <summary>How fast a base may read its keys.</summary>
/// <param name="Yields">While the cluster is written much, it goes slower still.</param>
internal readonly record struct ScanRate(long BytesPerSecond, bool Yields = false);

/// <summary>Decides how long a base pauses after each page. Times are since its start. Pure.</summary>
/// <remarks>
/// Pages are read on the thread that applies writes, and a busy node takes longer for one. So a scan that pauses for a multiple of each page's
/// time takes a bounded share of any machine.
/// </remarks>
internal sealed class ScanPace(ScanRate rate)
{
    private const int BusyChangesPerSecond = 500, PausePerPageTime = 9;

    /// <summary>No changes are read during a pause. And time that a slow page has lost is made up for only within this.</summary>
    private static readonly TimeSpan s_second = TimeSpan.FromSeconds(1);

    private TimeSpan _due;
    private (TimeSpan At, long Changes) _counted;
    private bool _isBusy;

    /// <param name="changes">All that the base has read so far.</param>
    public TimeSpan PauseAfter(TimeSpan now, int pageBytes, TimeSpan pageTime, long changes)
    {
        if (changes != _counted.Changes || now - _counted.At > 2 * s_second)
        {
            _isBusy = changes - _counted.Changes > BusyChangesPerSecond * (now - _counted.At).TotalSeconds;
            _counted = (now, changes);
        }

        _due = Max(_due, now - s_second) + TimeSpan.FromSeconds((double)pageBytes / rate.BytesPerSecond);
        if (rate.Yields && _isBusy) _due = Max(_due, now + (PausePerPageTime * pageTime < s_second ? PausePerPageTime * pageTime : s_second));
        return Max(_due - now, TimeSpan.Zero);
    }

    private static TimeSpan Max(TimeSpan one, TimeSpan other) => one > other ? one : other;
}
