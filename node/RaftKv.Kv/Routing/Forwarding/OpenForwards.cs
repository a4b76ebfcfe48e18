using RaftKv.Contracts;
using RaftKv.Raft;

namespace RaftKv.Kv;

/// <summary>
/// The forwarded requests that their origin cannot repeat, until their answers have left. Each direction between two nodes has a
/// connection of its own, so a request can arrive while there is no way back yet. Its answer then waits here.
/// </summary>
/// <remarks>Owned by <see cref="ForwardedRequests"/>; on the STEP thread. Hot path.</remarks>
internal sealed class OpenForwards
{
    /// <summary>Of the answers that wait, with their requests. Further ones are dropped, and their outcome is called unknown.</summary>
    private const long MaxUnsentBytes = 64 * Limits.Mebi;

    private const int Few = 128;

    private readonly Dictionary<(ulong OriginBoot, ulong Number), (ForwardedAttempt Attempt, long Deadline)> _open = [];
    private readonly HashSet<NodeId> _unreachable = [];
    private int _sweepAtCount = Few;

    public bool IsEmpty => _open.Count == 0;

    public ForwardedAttempt? Find(ulong originBoot, ulong number) => _open.GetValueOrDefault((originBoot, number)).Attempt;

    public void Add(long now, ForwardedAttempt attempt, long deadline)
    {
        if (_open.Count >= _sweepAtCount) Sweep(now);
        _open[attempt.Id] = (attempt, deadline);
    }

    /// <summary>Sends the answers that wait, and forgets what is answered or too late.</summary>
    public void Sweep(long now)
    {
        long unsentBytes = 0;
        _unreachable.Clear();
        foreach (var (name, (attempt, deadline)) in _open)
        {
            if (!attempt.IsAnswered && now < deadline) continue;
            if (attempt.UnsentBytes > 0 && !_unreachable.Contains(attempt.Origin) && !attempt.TrySendAgain()) _unreachable.Add(attempt.Origin);
            if (attempt.UnsentBytes == 0 || now >= deadline || (unsentBytes += attempt.UnsentBytes) > MaxUnsentBytes) _open.Remove(name);
        }

        _sweepAtCount = Math.Max(Few, 2 * _open.Count);
    }
}
