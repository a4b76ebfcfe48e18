using RaftKv.Contracts;

namespace RaftKv.Kv;

/// <summary>Grants a lease whose id a client has chosen, unless any shard has a lease with that id.</summary>
/// <remarks>
/// Every lease id hashes to one shard, which arbitrates between concurrent grants. If the client uses a hash tag to store the lease in
/// another shard, the grant is a transaction that also reserves the id in the shard that it hashes to. A lease lacks this reservation if it
/// was restored from a backup, or granted before feature level 3 or before the shards used the sequencer. The plan searches the shards for
/// such leases, and needs no locks because no new ones can appear.
/// </remarks>
internal sealed class GrantPlan(PlanCalls calls, CoordinatorState coordinator, KvRequest grant)
{
    private readonly LeaseName _lease = LeaseRequest.Decode(grant).Leases[0];

    public async Pending<KvResponse> RunAsync()
    {
        if (await SearchAsync() is { } refusal) return refusal;

        // The plan first sends the grant to the lease's home shard alone. Only that shard knows whether its replicas are recent enough to
        // require that the id is also reserved in another shard. If so, it refuses, and the grant becomes a transaction.
        KvResponse answer = await calls.Send(grant, _lease.Home);
        if (answer.Conflict is not { Kind: ConflictKind.Spread, Spread: var spread } || calls.MustStop) return answer;
        return await new TxnPlan(calls, coordinator, grant.Encode(), _lease.Home) { Spread = spread }.RunAsync();
    }

    /// <summary>
    /// Searches the shards for an old or restored lease with the requested id, which the shard that the id hashes to may not know about.
    /// Returns the error for the client, or null if the grant may proceed.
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

            // An empty list means that each lease in this shard is also known to the shard that its id hashes to. Duplicate ids are
            // detected there, so later grants need not search this shard.
            coordinator.ShardsWithoutUnreservedIds.Add(found.Group.Value);
        }

        return null;
    }

    private KvRequest SearchIn(ShardDescription shard) =>
        new LeaseRequest([_lease with { Home = shard.Range.Start }]) { ChecksAllHomes = true }.As(KvOperation.ReadLease);
}
