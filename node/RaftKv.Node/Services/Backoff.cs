namespace RaftKv.Node.Services;

/// <summary>
/// The pauses of a call that this node repeats for a client. They double, so that thousands of such calls do not keep a shard from
/// recovering, and each is drawn, so that they do not come back together.
/// </summary>
internal sealed class Backoff
{
    private const int FirstMillis = 100;
    private const int MaxMillis = 3_200;

    private int _millis = FirstMillis;

    public TimeSpan Next()
    {
        TimeSpan pause = TimeSpan.FromMilliseconds(Random.Shared.Next(_millis / 2, _millis + 1));
        _millis = Math.Min(2 * _millis, MaxMillis);
        return pause;
    }

    public Task PauseAsync(CancellationToken cancellation) => Task.Delay(Next(), cancellation);

    /// <summary>A call has succeeded.</summary>
    public void Reset() => _millis = FirstMillis;
}
