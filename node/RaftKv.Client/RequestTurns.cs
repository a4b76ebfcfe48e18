namespace RaftKv.Client;

/// <summary>Bounds the requests that a client has under way, and so its connections. Thread-safe.</summary>
/// <remarks>
/// Requests wait here before their own time begins. In HttpClient's queue they would get a connection just before they give up, and close it.
/// </remarks>
[System.Diagnostics.CodeAnalysis.SuppressMessage("Design", "CA1001", Justification = "The semaphore has no wait handle.")]
internal sealed class RequestTurns(int atOnce, TimeSpan patience, TimeProvider time)
{
    private readonly SemaphoreSlim _free = new(atOnce, atOnce);

    public RequestError RefusalAt(ClientEndpoint endpoint) => new(
        RequestError.ClientBusy, 0, $"this client has {atOnce} requests under way (MaxRequestsAtOnce), and the next got no turn in {patience.TotalSeconds} s", endpoint);

    /// <summary>Null if no turn has come in time. Dispose of the turn once, when the request has ended.</summary>
    public async ValueTask<Turn?> TryTakeAsync(CancellationToken cancellation)
    {
        if (_free.Wait(0, cancellation)) return new(_free);
        using CancellationTokenSource end = new(patience, time);
        using CancellationTokenRegistration link = cancellation.Register(end.Cancel);
        Task waiting = _free.WaitAsync(end.Token);
        await waiting.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        if (waiting.IsCompletedSuccessfully) return new(_free);
        cancellation.ThrowIfCancellationRequested();
        return null;
    }

    public readonly struct Turn(SemaphoreSlim free) : IDisposable
    {
        public void Dispose() => free.Release();
    }
}
