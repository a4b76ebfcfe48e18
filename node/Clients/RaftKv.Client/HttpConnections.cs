using System.Net.Security;
using System.Net.Sockets;
using System.Security.Authentication;

namespace RaftKv.Client;

/// <summary>Counts the open connections to one endpoint. While there is none, a request that waits has not been sent.</summary>
/// <remarks>Thread-safe.</remarks>
internal sealed class EndpointLink
{
    /// <summary>Ties a request to the endpoint that it goes to.</summary>
    public static readonly HttpRequestOptionsKey<EndpointLink> Option = new("RaftKv-Link");

    /// <summary>Says whether a request is still under way.</summary>
    public static readonly HttpRequestOptionsKey<Func<bool>> IsWaiting = new("RaftKv-Waiting");

    private int _open;
    private int _made;

    public HandshakeGate Handshakes { get; } = new(TimeProvider.System);

    public bool IsOpen => Volatile.Read(ref _open) > 0;

    /// <summary>How many connections were ever made.</summary>
    public int Made => Volatile.Read(ref _made);

    /// <summary>A connection counts from the end of its handshake until its stream is disposed of.</summary>
    public void Open(LinkStream stream)
    {
        Interlocked.Increment(ref _open);
        Interlocked.Increment(ref _made);
        stream.Link = this;
    }

    public sealed class LinkStream(Socket socket) : NetworkStream(socket, ownsSocket: true)
    {
        private EndpointLink? _link;

        public EndpointLink Link { set => _link = value; }

        protected override void Dispose(bool disposing)
        {
            if (Interlocked.Exchange(ref _link, null) is { } link) Interlocked.Decrement(ref link._open);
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
    /// <param name="wrap">See <see cref="RaftKvClientOptions.HttpHandler"/>.</param>
    /// <param name="countsConnections">Whether requests are known to reach our handler, which keeps each <see cref="EndpointLink"/>.</param>
    public static HttpClient Create(TimeSpan connectTimeout, ClientTls? tls, Func<HttpMessageHandler, HttpMessageHandler>? wrap, out bool countsConnections)
    {
        SocketsHttpHandler own = new()
        {
            AllowAutoRedirect = false,
            UseCookies = false,
            UseProxy = false,
            ConnectTimeout = connectTimeout,
            ConnectCallback = (context, cancellation) => new(ConnectInTurnAsync(context, tls, cancellation)),
            PooledConnectionIdleTimeout = TimeSpan.FromSeconds(30),
        };
        HttpMessageHandler outer = wrap?.Invoke(own) ?? own, innermost = outer;
        while (innermost is DelegatingHandler { InnerHandler: { } inner }) innermost = inner;
        countsConnections = innermost == own;
        return new(outer) { Timeout = Timeout.InfiniteTimeSpan };
    }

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
        HttpRequestException { InnerException: AuthenticationException refused } => refused.Message,
        HttpRequestException { HttpRequestError: HttpRequestError.NameResolutionError } => "unknown host",
        HttpRequestException { HttpRequestError: HttpRequestError.ResponseEnded } => "the connection was closed before the answer",
        { InnerException: TimeoutException } => "no connection in time",
        OperationCanceledException => "no answer in time",
        _ => exception.Message.ReplaceLineEndings(" "),
    };

    private static Task<Stream> ConnectInTurnAsync(SocketsHttpConnectionContext context, ClientTls? tls, CancellationToken cancellation) =>
        context.InitialRequestMessage is { RequestUri.Scheme: "https", Options: var options }
        && options.TryGetValue(EndpointLink.Option, out EndpointLink? link) && options.TryGetValue(EndpointLink.IsWaiting, out Func<bool>? isWaiting)
            ? link.Handshakes.RunAsync(() => ConnectAsync(context, tls, cancellation), isWaiting, cancellation)
            : ConnectAsync(context, tls, cancellation);

    /// <summary>As the framework connects by itself, but the connection is counted, and has the newest certificates.</summary>
    private static async Task<Stream> ConnectAsync(SocketsHttpConnectionContext context, ClientTls? tls, CancellationToken cancellation)
    {
        Socket socket = new(SocketType.Stream, ProtocolType.Tcp) { NoDelay = true };
        SslStream? encrypted = null;
        try
        {
            await socket.ConnectAsync(context.DnsEndPoint, cancellation);
            EndpointLink.LinkStream plain = new(socket);
            encrypted = context.InitialRequestMessage.RequestUri!.Scheme == Uri.UriSchemeHttps ? new SslStream(plain) : null;
            if (encrypted is not null)
                await (tls ?? new ClientTls()).AuthenticateAsync(encrypted, context.DnsEndPoint.Host.Trim('[', ']'), SslApplicationProtocol.Http11, cancellation);
            if (context.InitialRequestMessage.Options.TryGetValue(EndpointLink.Option, out EndpointLink? link)) link.Open(plain);
            return encrypted ?? (Stream)plain;
        }
        catch
        {
            encrypted?.Dispose();
            socket.Dispose();
            throw;
        }
    }
}
