using RaftKv.Contracts;

namespace RaftKv.Node.Services;

/// <summary>
/// The pauses of a call that this node repeats for a client. They double, so that thousands of such calls do not keep a shard from
/// recovering, and each is drawn, so that they do not come back together. The call's timeout doubles too, so that slow disks or links
/// cannot fail every attempt.
/// </summary>
internal sealed class Backoff
{
    private const int FirstMillis = 100;
    private const int MaxMillis = 3_200;
    private const int MaxTimeoutDoublings = 4;

    private int _millis = FirstMillis;
    private int _failures;

    public bool HasFailed => _failures > 0;

    public int TimeoutMillis(Limits limits) =>
        Math.Min(limits.DefaultDeadlineMillis << _failures, limits.MaxDeadlineMillis);

    public TimeSpan Next()
    {
        TimeSpan pause = TimeSpan.FromMilliseconds(Random.Shared.Next(_millis / 2, _millis + 1));
        _millis = Math.Min(2 * _millis, MaxMillis);
        _failures = Math.Min(_failures + 1, MaxTimeoutDoublings);
        return pause;
    }

    public Task PauseAsync(CancellationToken cancellation) => Task.Delay(Next(), cancellation);

    /// <summary>A call has succeeded. The timeout stays, because the next call may be as slow.</summary>
    public void Reset() => _millis = FirstMillis;
}
