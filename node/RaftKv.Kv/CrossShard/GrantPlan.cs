using RaftKv.Contracts;

namespace RaftKv.Kv;

/// <summary>Grants a lease whose id a client has chosen, unless any shard has a lease with that id.</summary>
/// <remarks>
/// The shard that the id names decides between concurrent grants: a displaced lease reserves its id there, in one transaction with its
/// grant. Leases have no reservation if they were restored, or granted before feature level 3 or before the shards shared a sequence. No
/// more of those appear, so reads are enough to find them.
/// </remarks>
internal sealed class GrantPlan(PlanCalls calls, CoordinatorState shared, KvRequest grant)
{
    private readonly LeaseName _lease = LeaseRequest.Decode(grant).Leases[0];

    public async Pending<KvResponse> RunAsync()
    {
        if (await SearchAsync() is { } refusal) return refusal;

        // Only the home knows whether its feature level calls for a reservation.
        KvResponse answer = await calls.Send(grant, _lease.Home);
        if (answer.Conflict is not { Kind: ConflictKind.Spread, Spread: var spread } || calls.IsOver) return answer;
        return await new TxnPlan(calls, shared, grant.Encode(), _lease.Home) { Spread = spread }.RunAsync();
    }

    /// <summary>Returns null if no lease without a reservation has the id.</summary>
    private async Pending<KvResponse?> SearchAsync()
    {
#if MUTANTS
        if (Raft.Mutants.On(Raft.Mutant.UnreservedLeaseMissed)) return null;
#endif
        ShardDescription[] shards = [.. calls.Map.Shards.Where(shard => !shared.ShardsWithoutTwins.Contains(shard.Id))];
        foreach (Pending<KvResponse> pending in Array.ConvertAll(shards, shard => calls.Send(SearchIn(shard), shard)))
        {
            KvResponse found = await pending;
            if (found.IsMisrouted && await calls.PauseAsync()) return await SearchAsync();
            if (found.Error == ErrorCode.LeaseNotFound) continue;
            if (found.Error is not null) return found.OutOfTime();
            if (LeaseAnswer.Decode(found.Value).Leases.Count > 0) return KvResponse.Fail(ErrorCode.LeaseExists, "", found.Node, found.Group);
            shared.ShardsWithoutTwins.Add(found.Group.Value);
        }

        return null;
    }

    private KvRequest SearchIn(ShardDescription shard) =>
        new LeaseRequest([_lease with { Home = shard.Range.Start }]) { ChecksAllHomes = true }.As(KvOperation.ReadLease);
}
