using System.Net.Sockets;
using RaftKv.MultiRaft.Wire;

namespace RaftKv.Node.Sockets;

/// <summary>Serves a bound port while the start waits. Disposing it leaves the socket and its backlog to the real server.</summary>
internal sealed class InterimServer : IAsyncDisposable
{
    /// <summary>Further connections wait in the backlog.</summary>
    private const int MaxConnections = 64;

    private readonly CancellationTokenSource _end = new();
    private readonly Task _served;

    /// <param name="limit">How long one connection may last.</param>
    public InterimServer(Socket listener, TimeSpan limit, Func<NetworkStream, CancellationToken, Task> serve) =>
        _served = Task.WhenAll(Enumerable.Range(0, MaxConnections).Select(_ => AcceptAsync(listener, limit, serve)));

    public async ValueTask DisposeAsync()
    {
        await _end.CancelAsync();
        await _served;
        _end.Dispose();
    }

    private async Task AcceptAsync(Socket listener, TimeSpan limit, Func<NetworkStream, CancellationToken, Task> serve)
    {
        while (!_end.IsCancellationRequested)
        {
            try
            {
                using Socket socket = await listener.AcceptAsync(_end.Token);
                await using NetworkStream stream = new(socket);
                using CancellationTokenSource deadline = CancellationTokenSource.CreateLinkedTokenSource(_end.Token);
                deadline.CancelAfter(limit);
                await serve(stream, deadline.Token);
            }
            catch (Exception ended) when (ended is OperationCanceledException or IOException or SocketException or MalformedException)
            {
                // Only this connection is lost.
            }
        }
    }
}
