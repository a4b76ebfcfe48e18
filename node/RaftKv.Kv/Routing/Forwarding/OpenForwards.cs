using RaftKv.Contracts;
using RaftKv.Raft;

namespace RaftKv.Kv;

/// <summary>
/// Tracks requests that peers have forwarded to this node, and resends their answers if the first send fails. Only requests that are not
/// idempotent are tracked, because a peer can simply retry the others.
/// </summary>
/// <remarks>
/// Two nodes use a separate connection for each direction, so a request can arrive before the connection for its answer is up.
/// <see cref="ForwardedRequests"/> owns this class and uses it only on STEP. It is on the hot path.
/// </remarks>
internal sealed class OpenForwards
{
    /// <summary>
    /// The maximum memory for answers that could not yet be sent back to the forwarding nodes, including their requests. Further answers
    /// are dropped, and the nodes that wait for them report an unknown outcome to their clients.
    /// </summary>
    private const long MaxUnsentBytes = 64 * Limits.Mebi;

    private const int MinSweepCount = 128;

    private readonly Dictionary<(ulong OriginBoot, ulong Number), ForwardedAttempt> _open = [];
    private readonly HashSet<NodeId> _unreachable = [];
    private int _sweepAtCount = MinSweepCount;

    public bool IsEmpty => _open.Count == 0;

    public ForwardedAttempt? Find(ulong originBoot, ulong number) => _open.GetValueOrDefault((originBoot, number));

    public void Add(long now, ForwardedAttempt attempt)
    {
        if (_open.Count >= _sweepAtCount) Sweep(now);
        _open[attempt.Id] = attempt;
    }

    /// <summary>Retries the unsent answers, and removes the requests that are answered or past their deadline.</summary>
    public void Sweep(long now)
    {
        long unsentBytes = 0;
        _unreachable.Clear();
        foreach (var (id, attempt) in _open)
        {
            long deadline = attempt.DeadlineMicros;
            if (!attempt.IsAnswered && now < deadline) continue;
            if (attempt.UnsentBytes > 0 && !_unreachable.Contains(attempt.Origin) && !attempt.TrySendAgain())
                _unreachable.Add(attempt.Origin);
            if (attempt.UnsentBytes == 0 || now >= deadline || (unsentBytes += attempt.UnsentBytes) > MaxUnsentBytes) _open.Remove(id);
        }

        _sweepAtCount = Math.Max(MinSweepCount, 2 * _open.Count);
    }
}
