using RaftKv.Contracts;
using RaftKv.Node.Sockets;

namespace RaftKv.Node.Http;

/// <summary>Who waits for the answer to a call, whichever way the call came in.</summary>
/// <param name="Share">The values of the answer count in it.</param>
/// <param name="ClientDeadline">In µs on the host's clock; null if the client named none.</param>
/// <param name="Gone">Fires when the client has gone or cancelled.</param>
internal readonly record struct Caller(BudgetShare Share, Limits Limits, long? ClientDeadline, CancellationToken Gone)
{
    /// <summary>
    /// When a question that is asked now must be answered, on the host's clock. A long answer takes many questions, and each has its own
    /// time. So the answer may take as long as the client waits.
    /// </summary>
    public long Deadline => DeadlineOf(ClientDeadline, Limits);

    public static long DeadlineOf(long? clientDeadline, Limits limits) => clientDeadline is { } named
        ? Math.Min(named, Door.DeadlineIn(limits.MaxDeadlineMillis))
        : Door.DeadlineIn(limits.DefaultDeadlineMillis);
}
