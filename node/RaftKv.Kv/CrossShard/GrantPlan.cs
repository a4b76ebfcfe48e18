using RaftKv.Contracts;

namespace RaftKv.Kv;

/// <summary>Grants a lease whose id a client has chosen, unless any shard has a lease with that id.</summary>
/// <remarks>
/// Every lease id maps to one shard, which arbitrates between concurrent grants. If a hash tag places the lease in another shard, the grant
/// is a transaction that also reserves the id in the id's shard. A lease lacks this reservation if it was restored from a backup, or
/// granted before feature level 3 or before the shards shared a sequence. No new leases of that kind can appear, so the plan can search for
/// them without locks.
/// </remarks>
internal sealed class GrantPlan(PlanCalls calls, CoordinatorState coordinator, KvRequest grant)
{
    private readonly LeaseName _lease = LeaseRequest.Decode(grant).Leases[0];

    public async Pending<KvResponse> RunAsync()
    {
        if (await SearchAsync() is { } refusal) return refusal;

        // The plan tries a plain grant first, because only the lease's home shard knows whether its feature level requires a reservation.
        KvResponse answer = await calls.Send(grant, _lease.Home);
        if (answer.Conflict is not { Kind: ConflictKind.Spread, Spread: var spread } || calls.MustStop) return answer;
        return await new TxnPlan(calls, coordinator, grant.Encode(), _lease.Home) { Spread = spread }.RunAsync();
    }

    /// <summary>
    /// Searches the shards for a lease that uses the id without a reservation. Returns the error for the client, or null if the grant may
    /// proceed.
    /// </summary>
    private async Pending<KvResponse?> SearchAsync()
    {
#if MUTANTS
        if (Raft.Mutants.On(Raft.Mutant.UnreservedLeaseMissed)) return null;
#endif
        ShardDescription[] shards = [.. calls.Map.Shards.Where(shard => !coordinator.ShardsWithoutUnreservedIds.Contains(shard.Id))];
        foreach (Pending<KvResponse> pending in Array.ConvertAll(shards, shard => calls.Send(SearchIn(shard), shard)))
        {
            KvResponse found = await pending;
            if (found.IsMisrouted && await calls.BackOffAsync()) return await SearchAsync();
            if (found.Error == ErrorCode.LeaseNotFound) continue;
            if (found.Error is not null) return found.OutOfTime();
            bool isTaken = LeaseAnswer.Decode(found.Value).Leases.Count > 0;
            if (isTaken) return KvResponse.Fail(ErrorCode.LeaseExists, "", found.Node, found.Group);

            // Unlike "not found", an empty list means that the shard has no lease with an unreserved id at all.
            coordinator.ShardsWithoutUnreservedIds.Add(found.Group.Value);
        }

        return null;
    }

    private KvRequest SearchIn(ShardDescription shard) =>
        new LeaseRequest([_lease with { Home = shard.Range.Start }]) { ChecksAllHomes = true }.As(KvOperation.ReadLease);
}
