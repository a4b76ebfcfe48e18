using RaftKv.Kv;
using RaftKv.Node.Options;

namespace RaftKv.Node.Sockets;

/// <summary>What all connections of a port may hold together.</summary>
internal sealed class ClientBudgets(ResourcePlan resources, RequestPool pool, bool sweepsItself = true)
{
    public const int MaxStreamsPerConnection = 100_000;

    public RequestPool Pool => pool;

    /// <summary>The peer port has none, because peers must never be paused.</summary>
    public InputBudget? Input { get; init; }

    /// <summary>A connection is not read while so much waits for the server, and no read takes more.</summary>
    public int InputBytes { get; } = resources.Memory.SocketReadBytes;

    /// <summary>Watches the clients that have not taken their answers yet.</summary>
    public ClientBudget Answers { get; } = new(pool, sweepsItself);

    /// <summary>Watches the clients whose requests have arrived in part.</summary>
    public ClientBudget Uploads { get; } = new(pool, sweepsItself);

    /// <summary>In HTTP/2 streams that Kestrel serves, and direct ranges.</summary>
    public StreamBudget Streams { get; } = new(resources.Memory.Streams);

    /// <summary>In the weights of <see cref="AnonymousStreams"/>. It leaves most of <see cref="Streams"/> to the users.</summary>
    public StreamBudget Anonymous { get; } = new(resources.Memory.AnonymousStreams);

    public ConnectionTraffic Http2Traffic { get; } = new();

    public ConnectionShares NewShares()
    {
        StreamShare streams = new(Streams);
        ConnectionOwners owners = new();
        return new(new(Answers, owners), new(Uploads, owners), streams, new AnonymousStreams(streams, Anonymous), Pool);
    }
}

/// <summary>One connection's shares of the <see cref="ClientBudgets"/>. Its requests find them as a feature.</summary>
internal sealed record ConnectionShares(
    BudgetShare Answers, BudgetShare Uploads, StreamShare Streams, AnonymousStreams Anonymous, RequestPool Pool)
{
    /// <summary>
    /// A user's calls share one part of the pool, on however many connections. Without a user, each connection has a part.
    /// </summary>
    public MemoryReservation Open(MemoryUse use, ulong userId) => Pool.Open(use, OwnerOf(userId));

    public ulong OwnerOf(ulong userId) => Answers.Owners.For(userId);
}
