using System.Net.Sockets;

namespace RaftKv.Client;

/// <summary>The state of the connections to one endpoint. While none is open, a request that waits has not been sent.</summary>
/// <remarks>Thread-safe.</remarks>
internal sealed class EndpointLink
{
    /// <summary>Ties a request to the endpoint that it goes to.</summary>
    public static readonly HttpRequestOptionsKey<EndpointLink> Option = new("RaftKv-Link");

    /// <summary>Says whether a request is still under way.</summary>
    public static readonly HttpRequestOptionsKey<Func<bool>> IsWaiting = new("RaftKv-Waiting");

    /// <summary>The client tries HTTP/2 again after this time, because a node that is still starting refuses it too.</summary>
    private const int Http1Seconds = 60;

    private int _open;
    private int _made;
    private int _calls;
    private long _http1Until = long.MinValue;

    public HandshakeGate Handshakes { get; } = new(TimeProvider.System);

    public bool IsOpen => Volatile.Read(ref _open) > 0;

    /// <summary>How many connections were ever made.</summary>
    public int Made => Volatile.Read(ref _made);

    /// <summary>Returns the number of calls in flight, including the new one.</summary>
    public int BeginCall() => Interlocked.Increment(ref _calls);

    public void EndCall() => Interlocked.Decrement(ref _calls);

    public bool AvoidsHttp2(TimeProvider time) => time.GetTimestamp() < Volatile.Read(ref _http1Until);

    public void OnHttp2Refused(TimeProvider time) =>
        Volatile.Write(ref _http1Until, time.GetTimestamp() + (Http1Seconds * time.TimestampFrequency));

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

        /// <summary>The stream drops this many of the next bytes that are written, because the server already has them.</summary>
        public int BytesSentAhead { get; set; }

        public override ValueTask WriteAsync(ReadOnlyMemory<byte> buffer, CancellationToken cancellationToken = default)
        {
            int dropped = Math.Min(BytesSentAhead, buffer.Length);
            BytesSentAhead -= dropped;
            return base.WriteAsync(buffer[dropped..], cancellationToken);
        }

        protected override void Dispose(bool disposing)
        {
            if (Interlocked.Exchange(ref _link, null) is { } link) Interlocked.Decrement(ref link._open);
            base.Dispose(disposing);
        }
    }
}
