using RaftKv.Contracts;
using RaftKv.Raft;

namespace RaftKv.Kv;

/// <summary>Revokes those expired leases of one shard that have keys in other shards. It runs on the node that leads the shard.</summary>
/// <remarks>
/// It visits the leases round-robin, and skips any that need a shard which has recently timed out. An unavailable shard therefore does not
/// hold up the expiry of unrelated leases. Only the STEP thread may use this class.
/// </remarks>
internal sealed class LeaseExpiry(PlanHost host, CoordinatorState coordinator, GroupId group)
{
    private const int MaxRevokesInFlight = 64;
    private const int MaxLeasesPerPass = 1_024;

    private readonly HashSet<long> _revoking = [];
    private readonly Dictionary<HashRange, long> _avoidedUntil = [];
    private int _cursor;

    public void StartRevokes()
    {
        if (!host.Router.Map.HasOneSequence || host.Worker.Find(group) is not { IsSettledLeader: true }) return;
        if (host.Worker.MachineOf(group) is not KvStateMachine { Unfinished.DueLeases: var expired, Members.Range: var owned }) return;
        HashRange[] avoided = [.. _avoidedUntil.Where(shard => shard.Value > host.Now).Select(static shard => shard.Key)];
        for (int left = Math.Min(expired.Count, MaxLeasesPerPass); left > 0 && _revoking.Count < MaxRevokesInFlight; left--)
        {
            _cursor = (_cursor + 1) % expired.Count;
            LeaseTicket due = expired[_cursor];
            bool canRevoke = owned.Contains(due.Lease.Home) && !Array.Exists(avoided, hashes => LeaseSpread.Touches(due.Spread, hashes));
            if (canRevoke && _revoking.Add(due.Lease.Id)) _ = RevokeAsync(due);
        }
    }

    /// <summary>
    /// Revokes one expired lease in a cross-shard transaction. It then starts revoking further expired leases at once, instead of waiting
    /// for the next periodic check.
    /// </summary>
    private async Pending<bool> RevokeAsync(LeaseTicket due)
    {
        byte[] revoke = new LeaseRequest([due.Lease]).As(KvOperation.Revoke).Encode();
        PlanCalls calls = host.BackgroundCalls();
        TxnPlan plan = new(calls, coordinator, revoke, due.Lease.Home) { Spread = due.Spread, IsExpiry = true };
        KvResponse answer = await plan.RunAsync();
        _revoking.Remove(due.Lease.Id);
        bool hasTimedOut = answer is { Error: not null, Conflict: null } && calls.MustStop;
        if (hasTimedOut && answer.Group != group && calls.Map.ById(answer.Group.Value) is { } unavailable)
            _avoidedUntil[unavailable.Range] = host.Now + host.Router.Options.LeaderlessMicros;
        if (answer.Error is null || calls.MustStop) StartRevokes();
        return answer.Error is null;
    }
}
