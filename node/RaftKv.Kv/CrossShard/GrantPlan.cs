using RaftKv.Contracts;

namespace RaftKv.Kv;

/// <summary>Grants a lease whose id a client has chosen, unless any shard has a lease with that id.</summary>
/// <remarks>
/// Every lease id hashes to one shard, which rejects duplicates of that id. If the client asks to store the lease in another shard, next to
/// its keys, the grant is a transaction that also reserves the id in the first shard. A lease lacks this reservation if it was restored
/// from a backup, or granted before the cluster used the sequencer or was upgraded to support reservations (feature level 3). The plan
/// searches the shards for such leases. The search needs no locks, because no new ones can appear.
/// </remarks>
internal sealed class GrantPlan(PlanCalls calls, CoordinatorState coordinator, KvRequest grant)
{
    private readonly LeaseName _lease = LeaseRequest.Decode(grant).Leases[0];

    public async Pending<KvResponse> RunAsync()
    {
        if (await SearchAsync() is { } refusal) return refusal;

        // To keep lease ids unique, a lease that is stored outside the shard that its id hashes to must reserve its id there. Only the
        // storing shard knows whether it has been upgraded to this rule, so the plan first sends the grant to that shard alone. If a
        // reservation is needed, the shard refuses, and the plan repeats the grant as a transaction across both shards.
        KvResponse answer = await calls.Send(grant, _lease.Home);
        if (answer.Conflict is not { Kind: ConflictKind.Spread, Spread: var spread } || calls.MustStop) return answer;
        return await new TxnPlan(calls, coordinator, grant.Encode(), _lease.Home) { Spread = spread }.RunAsync();
    }

    /// <summary>
    /// Searches the shards for an existing lease with the requested id. The shard that an id hashes to normally detects duplicates, but may
    /// not know about a lease that was, for example, restored from a backup into another shard. Returns the error for the client, or null
    /// if the grant may proceed.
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

            // A shard answers with an empty list of leases, instead of "lease not found", if each of its leases is also registered in the
            // shard that the lease's id hashes to. Duplicate ids are detected there, so later grants need not search this shard.
            coordinator.ShardsWithoutUnreservedIds.Add(found.Group.Value);
        }

        return null;
    }

    private KvRequest SearchIn(ShardDescription shard) =>
        new LeaseRequest([_lease with { Home = shard.Range.Start }]) { ChecksAllHomes = true }.As(KvOperation.ReadLease);
}
