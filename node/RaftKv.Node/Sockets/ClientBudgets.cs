using RaftKv.Contracts;

namespace RaftKv.Node.Sockets;

/// <summary>What all connections of a port may hold together.</summary>
internal sealed class ClientBudgets(Limits limits)
{
    /// <summary>An open stream takes some 14 KB of the server's memory. There are more of them than a node may have watchers.</summary>
    public const int MaxStreams = 128 * 1024;
    public const int MaxStreamsPerConnection = 100_000;

    /// <summary>In bytes that clients have not taken yet.</summary>
    public ClientBudget Answers { get; } = new(limits.MaxUntakenAnswerBytes);

    /// <summary>In bytes of requests that have arrived in part.</summary>
    public ClientBudget Uploads { get; } = new(limits.MaxArrivingBodyBytes);

    /// <summary>In HTTP/2 streams that Kestrel serves, and direct ranges.</summary>
    public ClientBudget Streams { get; } = new(MaxStreams);

    public ConnectionShares NewShares() => new(new BudgetShare(Answers), new BudgetShare(Uploads), new BudgetShare(Streams));
}

/// <summary>One connection's shares of the <see cref="ClientBudgets"/>. Its requests find them as a feature.</summary>
internal sealed record ConnectionShares(BudgetShare Answers, BudgetShare Uploads, BudgetShare Streams);
