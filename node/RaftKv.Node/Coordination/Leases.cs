using RaftKv.Contracts;
using RaftKv.Kv;
using RaftKv.Node.Http;
using RaftKv.Node.Sockets;
using RaftKv.Node.Storage;

namespace RaftKv.Node.Coordination;

/// <summary>What both APIs do with leases, apart from <see cref="Renewals"/>. Every method throws <see cref="ApiException"/>.</summary>
internal sealed class Leases(Door door, LiveMap map)
{
    /// <summary>As in etcd. A shorter lease could not outlive an election.</summary>
    public const long MinTtlSeconds = 2;

    /// <param name="id">0: the node makes one.</param>
    /// <param name="tagHash">Of the tag that the lease's keys will have.</param>
    public async Task<(long Id, long TtlSeconds, KvResponse Answer)> GrantAsync(long id, ulong? tagHash, long ttlSeconds, long deadline)
    {
        if (tagHash is null && map.Current.Shards.Length is > 1 and var shards)
        {
            throw new ApiException(
                ErrorCode.SpansShards,
                $"this cluster has {shards} shards, and a lease lives in the shard of its keys. Give them the same {{tag}}, and name it in the "
                + "grant: as the member \"tag\" over HTTP, as the metadata raftkv-tag in etcd's API");
        }

        ttlSeconds = Math.Max(ttlSeconds, MinTtlSeconds);
        while (true)
        {
            LeaseName name = id == 0 ? LeaseName.Make(tagHash ?? NodeBoot.RandomId(), (ulong)Random.Shared.Next()) : LeaseName.Of(id, tagHash);
            KvRequest grant = new LeaseRequest([name], (ulong)ttlSeconds * 1000).As(KvOperation.Grant);
            KvResponse answer = await door.CallAsync(grant.Encode(), grant.Operation, name.Home, deadline);
            if (id != 0 || answer.Error != ErrorCode.LeaseExists) return (name.Id, ttlSeconds, Door.Checked(answer));
        }
    }

    public Task<KvResponse> RevokeAsync(LeaseName lease, Fence? fence, long deadline) =>
        door.AskAsync(new LeaseRequest([lease]).As(KvOperation.Revoke) with { Fence = fence }, lease.Home, deadline);

    /// <summary>The caller disposes of it when the keys are sent.</summary>
    public PendingCall BeginRead(LeaseName lease, bool wantsKeys, long deadline, BudgetShare share) =>
        door.Begin(
            new LeaseRequest([lease], WantsKeys: wantsKeys).As(KvOperation.ReadLease).Encode(), KvOperation.ReadLease, lease.Home, deadline,
            share);

    /// <summary>The leases of all shards, some thousands at a time. It is no snapshot.</summary>
    /// <param name="deadline">Of each step.</param>
    public async IAsyncEnumerable<(IReadOnlyList<LeaseState> Leases, KvResponse Answer)> ListAsync(Func<long> deadline)
    {
        foreach (ShardDescription shard in map.Current.Shards)
        {
            for (long? last = 0; last is { } behind;)
            {
                KvRequest list = new LeaseRequest([new LeaseName(behind, shard.Range.Start)]).As(KvOperation.ListLeases);
                KvResponse answer = await door.AskAsync(list, shard.Range.Start, deadline());
                if (answer.Epoch.Version != shard.Epoch.Version) throw new ApiException(ErrorCode.WrongShard, $"shard {shard.Id} was split meanwhile");
                IReadOnlyList<LeaseState> leases = LeaseAnswer.Decode(answer.Value).Leases;
                last = leases.Count == LeaseRequest.MaxLeases ? leases[^1].Id : null;
                yield return (leases, answer);
            }
        }
    }
}
