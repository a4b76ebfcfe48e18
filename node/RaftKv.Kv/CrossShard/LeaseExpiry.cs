using RaftKv.Contracts;
using RaftKv.Raft;

namespace RaftKv.Kv;

/// <summary>Ends the leases of one shard that have run out and have keys in other shards, while it is led here. Owned by STEP.</summary>
/// <remarks>It goes round them, and passes those by that need a shard which has just failed it. So they keep no other lease alive.</remarks>
internal sealed class LeaseExpiry(PlanHost host, CoordinatorState shared, GroupId group)
{
    private const int MaxEnding = 64;
    private const int MaxLookedAt = 1_024;

    private readonly HashSet<long> _ending = [];
    private readonly Dictionary<HashRange, long> _avoidedUntil = [];
    private int _next;

    public void EndSome()
    {
        if (!host.Router.Map.HasOneSequence || host.Worker.Find(group) is not { IsSettledLeader: true }) return;
        if (host.Worker.MachineOf(group) is not KvStateMachine { Unfinished.DueLeases: var all, Members.Range: var own }) return;
        HashRange[] avoided = [.. _avoidedUntil.Where(shard => shard.Value > host.Now).Select(static shard => shard.Key)];
        for (int left = Math.Min(all.Count, MaxLookedAt); left > 0 && _ending.Count < MaxEnding; left--)
        {
            LeaseTicket due = all[_next = (_next + 1) % all.Count];
            bool canEnd = own.Contains(due.Lease.Home) && !Array.Exists(avoided, hashes => LeaseSpread.Touches(due.Spread, hashes));
            if (canEnd && _ending.Add(due.Lease.Id)) _ = EndAsync(due);
        }
    }

    /// <summary>The end of one lease makes room for the next at once.</summary>
    private async Pending<bool> EndAsync(LeaseTicket due)
    {
        byte[] revoke = new LeaseRequest([due.Lease]).As(KvOperation.Revoke).Encode();
        PlanCalls calls = host.BackgroundCalls();
        KvResponse answer = await new TxnPlan(calls, shared, revoke, due.Lease.Home) { Spread = due.Spread, IsExpiry = true }.RunAsync();
        _ending.Remove(due.Lease.Id);
        if (answer is { Error: not null, Conflict: null } && calls.IsOver && answer.Group != group && calls.Map.ById(answer.Group.Value) is { } silent)
            _avoidedUntil[silent.Range] = host.Now + host.Router.Options.LeaderlessMicros;
        if (answer.Error is null || calls.IsOver) EndSome();
        return answer.Error is null;
    }
}
