namespace RaftKv.Client;

/// <summary>Whom a client asks and for how long.</summary>
public sealed record RaftKvClientOptions
{
    /// <summary>At least one. Any node answers for any key; more of them keep the client going when one is down.</summary>
    public required IReadOnlyList<ClientEndpoint> Endpoints { get; init; }

    /// <summary>With this, every endpoint is spoken to with TLS. Without it only those of <c>https://</c> are, by this machine's CAs.</summary>
    public ClientTls? Tls { get; init; }

    /// <summary>A password or tokens. Null: the client is the user that its certificate names, or nobody.</summary>
    public ClientCredential? Credential { get; init; }

    /// <summary>For a whole request with all its attempts. Up to 60 s.</summary>
    public TimeSpan Timeout { get; init; } = TimeSpan.FromSeconds(5);

    /// <summary>
    /// The longest an endpoint may take to accept a connection before the next one is asked. A single endpoint has the whole
    /// <see cref="Timeout"/>.
    /// </summary>
    public TimeSpan ConnectTimeout { get; init; } = TimeSpan.FromSeconds(1);

    /// <summary>
    /// Give up at once when every endpoint refuses connections, instead of waiting for one to come back. An endpoint that is silent is
    /// asked again: a packet may have been lost.
    /// </summary>
    public bool FailWhenNoneListens { get; init; }

    /// <summary>
    /// Give every write an idempotency key, so that it can be tried again when an attempt was lost. Without one a lost write is Unknown at
    /// once. The servers keep a record of each such write for <see cref="Timeout"/> and a minute.
    /// </summary>
    public bool IdempotencyKeys { get; init; } = true;

    /// <summary>
    /// Read the cluster's map every 5 s. A get, put or delete then goes to its shard's last known leader, and the client goes on when the
    /// nodes of <see cref="Endpoints"/> have been replaced. The URLs that the nodes advertise must lead to them from here.
    /// </summary>
    public bool FollowMap { get; init; }

    /// <summary>
    /// Gets the client's own handler, and returns the one to use, which the client disposes of. One that does not end in the client's own
    /// does without <see cref="Tls"/> and <see cref="ConnectTimeout"/>. It must not repeat requests: the client could then report a write as
    /// rejected that the first try has applied. A client with such a handler uses only HTTP/1.1.
    /// </summary>
    public Func<HttpMessageHandler, HttpMessageHandler>? HttpHandler { get; init; }

    /// <summary>
    /// Makes the client use only HTTP/1.1, where each watch and each call in flight needs its own connection. By default, watches and
    /// concurrent calls share a few HTTP/2 connections to each endpoint that accepts HTTP/2.
    /// </summary>
    public bool DisableHttp2 { get; init; }

    /// <summary>
    /// Further requests wait for a turn, for up to <see cref="Timeout"/> before their own time begins. Open watches, waits for locks, and
    /// renewals and revocations do not count. Null: with TLS 64, each for its first second; else no limit.
    /// </summary>
    public int? MaxRequestsAtOnce { get; init; }

    /// <summary>Is told of failures, for a log. It runs on any thread, and must be quick. What it throws is ignored.</summary>
    public Action<ClientEvent>? OnEvent { get; init; }

    /// <summary>Seeds the random part of the waits between attempts, so that clients that failed together do not return together.</summary>
    public int Seed { get; init; } = Environment.ProcessId;
}
