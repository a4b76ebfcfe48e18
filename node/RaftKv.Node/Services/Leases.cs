using RaftKv.Contracts;
using RaftKv.Controller;
using RaftKv.Kv;
using RaftKv.Node.Calls;
using RaftKv.Node.Cluster;

namespace RaftKv.Node.Services;

/// <summary>What both APIs do with leases, apart from <see cref="Renewals"/>. Every method throws <see cref="ApiException"/>.</summary>
internal sealed class Leases(RequestDispatcher dispatcher, Access access, ShardResolver shards)
{
    /// <summary>As in etcd. A shorter lease could not outlive an election.</summary>
    public const long MinTtlSeconds = 2;

    /// <param name="id">0: the node makes one.</param>
    /// <param name="tagHash">Of the tag that the lease's keys will have.</param>
    public async Task<(long Id, long TtlSeconds, KvResponse Answer)> GrantAsync(Caller caller, long id, ulong? tagHash, long ttlSeconds)
    {
        access.Check(caller, AccessAction.WriteLease);
        ulong owner = caller.Identity.Grants?.User.Id ?? 0;
        shards.Resolve(tagHash, static count =>
            $"this cluster has {count} shards, and a lease lives in the shard of its keys. Give them the same {{tag}}, and name it in the "
            + "grant: as the member \"tag\" over HTTP, as the metadata raftkv-tag in etcd's API. Or set revisions=cluster");
        long deadline = caller.Deadline;
        ttlSeconds = Math.Max(ttlSeconds, MinTtlSeconds);
        while (true)
        {
            LeaseName name = id == 0 ? LeaseName.Make(tagHash ?? NodeBoot.RandomId(), (ulong)Random.Shared.Next()) : LeaseName.Of(id, tagHash);
            KvRequest grant = new LeaseRequest([name], (ulong)ttlSeconds * 1000).As(KvOperation.Grant) with { User = owner };
            KvResponse answer = await dispatcher.CallAsync(grant.Encode(), grant.Operation, name.Home, deadline);
            if (id != 0 || answer.Error != ErrorCode.LeaseExists) return (name.Id, ttlSeconds, ApiException.ThrowIfFailed(answer));
        }
    }

    /// <summary>A key that is attached between the check and the revocation goes too. Only users of the lease can attach one.</summary>
    public async Task<KvResponse> RevokeAsync(Caller caller, LeaseName lease, Fence? fence)
    {
        KvRequest revoke = new LeaseRequest([lease]).As(KvOperation.Revoke) with { Fence = fence };
        ulong user = access.Check(caller, AccessAction.WriteLease, Footprint.Of(revoke));
        if (user != 0) DemandKeys(caller, user, ApiException.ThrowIfFailed(await AskAsync(caller, lease, wantsKeys: true)), KeyUse.Delete);
        return await dispatcher.AskAsync(Caller.OfNode(caller.Deadline), revoke with { User = user }, lease.Home);
    }

    /// <summary>The answer may be an error.</summary>
    public async ValueTask<KvResponse> ReadAsync(Caller caller, LeaseName lease, bool wantsKeys)
    {
        ulong user = access.Check(caller, AccessAction.ReadLease, new Footprint { Leases = [lease] });
        KvResponse answer = await AskAsync(caller, lease, wantsKeys);
        if (wantsKeys && answer.Error is null && !SeesAll(caller)) DemandKeys(caller, user, answer, KeyUse.Read);
        return answer;
    }

    /// <summary>The caller's leases of all shards, some thousands at a time. It is no snapshot.</summary>
    public async IAsyncEnumerable<(IReadOnlyList<LeaseState> Leases, KvResponse Answer)> ListAsync(Caller caller)
    {
        access.Check(caller, AccessAction.ReadLease);
        ulong? own = SeesAll(caller) ? null : caller.Identity.Grants!.User.Id;
        for (Stack<(HashRange Hashes, long After)> left = new([(HashRange.Full, 0)]); left.TryPop(out var next);)
        {
            KvRequest list = new LeaseRequest([new LeaseName(next.After, next.Hashes.Start)]).As(KvOperation.ListLeases);
            KvResponse answer = await dispatcher.AskAsync(Caller.OfNode(caller.Deadline), list, next.Hashes.Start);

            // Only the map says for which hashes the shard has answered. What a split has taken from it is listed from the same id on.
            ShardDescription shard = shards.Map.ByHash(next.Hashes.Start);
            if (answer.Epoch.Version > shard.Epoch.Version) throw new ApiException(ErrorCode.WrongShard, $"shard {shard.Id} was split meanwhile");
            if (answer.Epoch.Version < shard.Epoch.Version)
            {
                left.Push(next);
                continue;
            }

            IReadOnlyList<LeaseState> leases = LeaseAnswer.Decode(answer.Value).Leases;
            if (shard.Range.Last < next.Hashes.Last) left.Push((new HashRange(shard.Range.End, next.Hashes.End), next.After));
            if (leases.Count == LeaseRequest.MaxLeases) left.Push((shard.Range, leases[^1].Id));
            if (own is not null) leases = [.. leases.Where(lease => lease.Owner == own)];
            caller.Identity.Usage?.OnServed(bytes: 0, leases.Count);
            yield return (leases, answer);
        }
    }

    private static bool SeesAll(in Caller caller) => caller.Identity.Grants is null or Grants { MayBackUp: true };

    private ValueTask<KvResponse> AskAsync(in Caller caller, LeaseName lease, bool wantsKeys) =>
        dispatcher.Begin(caller, new LeaseRequest([lease], WantsKeys: wantsKeys).As(KvOperation.ReadLease).Encode(), KvOperation.ReadLease, lease.Home).Completion;

    /// <summary>The refusal names no key, because the user may not know them.</summary>
    private void DemandKeys(in Caller caller, ulong user, KvResponse read, KeyUse use)
    {
        LeaseAnswer found = LeaseAnswer.Decode(read.Value);
        if (LeaseState.Excludes(found.Leases[0].Owner, user)) throw access.Deny(caller, LeaseState.OfAnotherUser);
        if (access.Demand(caller, AccessAction.Describe) is { } grants && found.Keys.Any(key => grants.LackFor(Footprint.Of(key, use)) is not null))
            throw access.Deny(caller, $"the user '{grants.User.Name}' lacks the right to {(use == KeyUse.Read ? "read" : "write")} a key of the lease");
    }
}
