using System.Collections.Immutable;
using RaftKv.Shardctl.Bench.Servers;

namespace RaftKv.Shardctl.Bench.Suites;

/// <summary>Puts to one shard, at its leader, beside the peer's; and what an idempotency key costs, which the peers do not have.</summary>
internal static class PutsSuite
{
    public const string Name = "puts";
    private const string WithKeys = ", with idempotency keys";

    public static async Task<BenchOutput> RunAsync(CompareSettings settings, StepProgress progress, CancellationToken cancellation)
    {
        await using BenchCluster? peer = settings.NewPeer();
        await using RaftKvCluster raftKv = settings.NewRaftKv(shards: 1);
        BenchRounds rounds = new(settings, progress, cancellation);
        await rounds.StartAsync(peer is null ? [raftKv] : [peer, raftKv]);
        ImmutableArray<CaseOutput> cases = await rounds.RunAsync([.. CasesOf(peer, raftKv, 64), .. CasesOf(peer, raftKv, 256)]);
        IEnumerable<CaseOutput> besidePeer = settings.Peer is { HasGoals: true } ? cases.Where(one => one.ComparedWith is not null && !one.Rounds[0].IdempotencyKeys) : [];
        return new BenchOutput(Name, "puts, one shard, at the leader", [.. besidePeer.SelectMany(one => Findings.ThroughputAndTail(one))], cases);
    }

    private static IEnumerable<BenchCase> CasesOf(BenchCluster? peer, BenchCluster raftKv, int clients)
    {
        BenchCase? peerOwn = peer is null ? null : Loads.Own(peer, clients);
        BenchCase? peerShared = peer is null ? null : Loads.Shared(peer, clients);
        BenchCase own = Loads.Own(raftKv, clients) with { ComparedWith = peerOwn };
        BenchCase shared = Loads.Shared(raftKv, clients) with { ComparedWith = peerShared };
        return new[] { peerOwn, own, Keyed(own), Keyed(shared), shared, peerShared }.OfType<BenchCase>();
    }

    private static BenchCase Keyed(BenchCase plain) => plain with { Load = plain.Load + WithKeys, Plan = plain.Plan with { HasIdempotencyKeys = true }, ComparedWith = plain };
}
