using System.Net.Sockets;

namespace RaftKv.Client;

/// <summary>Counts the open connections to one endpoint. While there is none, a request that waits has not been sent.</summary>
/// <remarks>Thread-safe.</remarks>
internal sealed class EndpointLink
{
    /// <summary>Ties a request to the endpoint that it goes to.</summary>
    public static readonly HttpRequestOptionsKey<EndpointLink> Option = new("RaftKv-Link");

    private int _open;
    private int _made;

    public bool IsOpen => Volatile.Read(ref _open) > 0;

    /// <summary>How many connections were ever made.</summary>
    public int Made => Volatile.Read(ref _made);

    public Stream Open(Socket socket)
    {
        Interlocked.Increment(ref _open);
        Interlocked.Increment(ref _made);
        return new LinkStream(socket, this);
    }

    private sealed class LinkStream(Socket socket, EndpointLink link) : NetworkStream(socket, ownsSocket: true)
    {
        private int _isClosed;

        protected override void Dispose(bool disposing)
        {
            if (Interlocked.Exchange(ref _isClosed, 1) == 0) Interlocked.Decrement(ref link._open);
            base.Dispose(disposing);
        }
    }
}

/// <summary>The one way this library sets up HTTP.</summary>
internal static class HttpConnections
{
    /// <summary>No proxy, redirect, cookie or timeout of its own: a request goes to the endpoint it is meant for, once.</summary>
    /// <param name="connectTimeout">
    /// Ends an attempt to connect. The request that began it may have gone elsewhere long before; the next one finds the connection ready.
    /// </param>
    public static HttpClient Create(TimeSpan connectTimeout) =>
        new(new SocketsHttpHandler
        {
            AllowAutoRedirect = false,
            UseCookies = false,
            UseProxy = false,
            ConnectTimeout = connectTimeout,
            ConnectCallback = ConnectAsync,
            PooledConnectionIdleTimeout = TimeSpan.FromSeconds(30),
        })
        {
            Timeout = Timeout.InfiniteTimeSpan,
        };

    /// <summary>
    /// Whether a request has failed on its way. A bare <see cref="SocketException"/> is such a failure too. The framework lets it through
    /// when a node resets a connection that has just been made: it then asks for the remote address, for its diagnostics, before it has
    /// sent anything.
    /// </summary>
    public static bool IsFailure(Exception exception) => exception is HttpRequestException or OperationCanceledException or SocketException;

    /// <summary>Why an attempt failed, in words that a person without a .NET manual understands.</summary>
    public static string Explain(Exception exception) => exception switch
    {
        HttpRequestException { InnerException: SocketException socket } => socket.Message,
        HttpRequestException { HttpRequestError: HttpRequestError.NameResolutionError } => "unknown host",
        HttpRequestException { HttpRequestError: HttpRequestError.ResponseEnded } => "the connection was closed before the answer",
        { InnerException: TimeoutException } => "no connection in time",
        OperationCanceledException => "no answer in time",
        _ => exception.Message.ReplaceLineEndings(" "),
    };

    /// <summary>As the framework connects by itself, but the connection is counted.</summary>
    private static async ValueTask<Stream> ConnectAsync(SocketsHttpConnectionContext context, CancellationToken cancellation)
    {
        Socket socket = new(SocketType.Stream, ProtocolType.Tcp) { NoDelay = true };
        try
        {
            await socket.ConnectAsync(context.DnsEndPoint, cancellation);
            return context.InitialRequestMessage.Options.TryGetValue(EndpointLink.Option, out EndpointLink? link) ? link.Open(socket) : new NetworkStream(socket, ownsSocket: true);
        }
        catch
        {
            socket.Dispose();
            throw;
        }
    }
}
