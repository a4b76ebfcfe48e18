namespace RaftKv.Client;

/// <summary>Lets only a few handshakes of TLS with one endpoint run at once. Thread-safe.</summary>
/// <remarks>
/// Over HTTP/1.1, HttpClient begins a connection for every request that finds none idle, and a handshake costs as much as many requests.
/// In a burst the handshakes would share the processors until all had timed out. This way the first ones end soon, and their connections
/// serve the rest.
/// </remarks>
[System.Diagnostics.CodeAnalysis.SuppressMessage("Design", "CA1001", Justification = "The semaphore has no wait handle.")]
internal sealed class HandshakeGate(TimeProvider time)
{
    public const int AtOnce = 2;

    /// <summary>A longer handshake gives up its turn. Otherwise a few that hang behind a load balancer would keep out all others.</summary>
    private static readonly TimeSpan s_longestTurn = TimeSpan.FromSeconds(1);

    private readonly SemaphoreSlim _turns = new(AtOnce);

    /// <param name="isWanted">Asked after a wait. If it says no, this throws <see cref="OperationCanceledException"/>.</param>
    public async Task<T> RunAsync<T>(Func<Task<T>> connect, Func<bool> isWanted, CancellationToken cancellation)
    {
        Task waiting = _turns.WaitAsync(cancellation);
        bool waits = !waiting.IsCompleted;
        await waiting.ConfigureAwait(false);
        using RequestTurns.Turn turn = new(_turns, s_longestTurn, time);
        Task<T> connecting = !waits || isWanted() ? connect() : Task.FromCanceled<T>(new CancellationToken(canceled: true));
        return await connecting.ConfigureAwait(false);
    }
}
