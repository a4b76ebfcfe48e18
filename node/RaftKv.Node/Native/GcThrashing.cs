using RaftKv.Contracts;

namespace RaftKv.Node.Native;

/// <summary>Tells from samples of the garbage collector's totals that the process only collects, and can no longer allocate.</summary>
/// <remarks>It allocates nothing, because it must work in a full heap.</remarks>
internal sealed class GcThrashing(GcSample first)
{
    public static readonly TimeSpan Interval = TimeSpan.FromSeconds(1);

    /// <summary>A single long collection, or a process that was frozen during one, stalls only one interval.</summary>
    private const int StalledIntervals = 5;

    /// <summary>A node that still works allocates far more than this between two collections.</summary>
    private const long ProgressBytes = 256 * Limits.Kibi;

    private GcSample _last = first;
    private int _stalled;

    /// <summary>Takes the next sample, and returns whether the process is thrashing.</summary>
    public bool Observe(GcSample sample)
    {
        bool wasMostlyPaused = sample.Paused - _last.Paused > (sample.Time - _last.Time) / 2;
        bool hasAllocated = sample.AllocatedBytes - _last.AllocatedBytes >= ProgressBytes;
        _stalled = wasMostlyPaused && !hasAllocated ? _stalled + 1 : 0;
        _last = sample;
        return _stalled >= StalledIntervals;
    }
}

/// <summary>How long collections have paused the process up to a time, and how much it has allocated.</summary>
internal readonly record struct GcSample(TimeSpan Time, TimeSpan Paused, long AllocatedBytes);
