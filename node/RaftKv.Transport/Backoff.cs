using RaftKv.MultiRaft;

namespace RaftKv.Transport;

/// <summary>
/// The waits between attempts to dial a peer. The longest possible wait doubles up to the maximum, and each wait is drawn at random from
/// its upper half. So nodes that failed together do not all return at the same moment.
/// </summary>
/// <remarks>Owned by one <see cref="PeerLink"/>; not thread-safe.</remarks>
internal sealed class Backoff(TimeSpan min, TimeSpan max, int seed)
{
    private readonly Random _random = new(seed);
    private readonly GrowingTimeout _ceiling = new((long)min.TotalMicroseconds, (long)max.TotalMicroseconds);

    /// <summary>A wait in [ceiling / 2, ceiling). The next ceiling is twice this one, up to the maximum.</summary>
    public TimeSpan Next()
    {
        TimeSpan ceiling = TimeSpan.FromMicroseconds(_ceiling.Micros);
        _ceiling.Grow();
        return ceiling * (0.5 + (_random.NextDouble() / 2));
    }

    public void Reset() => _ceiling.Reset();
}
