using RaftKv.Contracts;
using RaftKv.Raft;

namespace RaftKv.Kv;

/// <summary>Revokes those expired leases of one shard that have keys in other shards. It runs on the node that leads the shard.</summary>
/// <remarks>
/// It visits the leases round-robin, and the <see cref="AdmissionWindow"/> refuses those that need a silent shard. An unavailable shard
/// therefore does not hold up the expiry of unrelated leases. Only the STEP thread may use this class.
/// </remarks>
internal sealed class LeaseExpiry(PlanHost host, CoordinatorState coordinator, GroupId group)
{
    private const int MaxRevokesInFlight = 64;
    private const int MaxLeasesPerPass = 1_024;

    private readonly HashSet<long> _revoking = [];
    private int _cursor;

    /// <summary>How often the timeout of a revoke has been doubled since no lease was last due.</summary>
    private int _timeouts;

    private bool Leads => host.Worker.Find(group) is { IsSettledLeader: true };

    public void StartRevokes()
    {
        if (!host.Router.Map.HasOneSequence || !Leads) return;
        if (host.Worker.MachineOf(group) is not KvStateMachine { Unfinished.DueLeases: var expired, Members.Range: var owned }) return;
        if (expired.Count == 0) _timeouts = 0;
        for (int left = Math.Min(expired.Count, MaxLeasesPerPass); left > 0 && _revoking.Count < MaxRevokesInFlight; left--)
        {
            _cursor = (_cursor + 1) % expired.Count;
            LeaseTicket due = expired[_cursor];
            if (owned.Contains(due.Lease.Home) && _revoking.Add(due.Lease.Id)) _ = RevokeAsync(due);
        }
    }

    /// <summary>
    /// Revokes one expired lease in a cross-shard transaction, whose time starts when the window admits it. It then starts revoking further
    /// expired leases at once, instead of waiting for the next periodic check.
    /// </summary>
    private async Pending<bool> RevokeAsync(LeaseTicket due)
    {
        ShardDescription[] shards = [.. host.Router.Map.Current.Shards.Where(shard => LeaseSpread.Touches(due.Spread, shard.Range))];
        if (await host.Window.EnterAsync(shards, client: null) is not null || !Leads)
        {
            _revoking.Remove(due.Lease.Id);
            return false;
        }

        byte[] revoke = new LeaseRequest([due.Lease]).As(KvOperation.Revoke).Encode();
        int timeouts = _timeouts;
        PlanCalls calls = host.BackgroundCalls(timeouts);
        TxnPlan plan = new(calls, coordinator, revoke, due.Lease.Home) { Spread = due.Spread, IsExpiry = true };
        KvResponse answer = await plan.RunAsync();
        _revoking.Remove(due.Lease.Id);
        if (answer.Error is not null && calls.MustStop) _timeouts = Math.Max(_timeouts, timeouts + 1);
        if (answer.Error is null) StartRevokes();
        return answer.Error is null;
    }
}
