using System.Diagnostics;
using RaftKv.Bench;
using RaftKv.Client;
using RaftKv.Contracts;
using RaftKv.Kv;
using RaftKv.MultiRaft.Ports;
using RaftKv.Shardctl.Bench.Servers;
using RaftKv.Storage;

namespace RaftKv.Shardctl.Bench.Suites;

/// <summary>
/// What the comparison of replicas costs a shard under load, and how soon it finds a follower whose chain hash was changed. The cost is
/// counted, because it is far below the noise of a throughput. Each round has a new cluster, because a second mismatch is judged otherwise.
/// </summary>
internal static class ChecksSuite
{
    public const string Name = "checks";
    private const double MaxPercent = 1, MaxSeconds = 15;

    /// <summary>The key of a store's meta row, and where that row has the chain hash.</summary>
    private const byte MetaKey = 1, ChainHashAt = 33;
    private static readonly TimeSpan Patience = TimeSpan.FromMinutes(2);
    private static readonly TimeSpan LookInterval = TimeSpan.FromMilliseconds(100);

    public static async Task<BenchOutput> RunAsync(CompareSettings settings, StepProgress progress, CancellationToken cancellation)
    {
        List<(double Puts, double Others, double FoundSeconds)> rounds = [];
        while (rounds.Count < settings.Rounds)
        {
            progress.Step($"round {rounds.Count + 1} of {settings.Rounds}");
            await using RaftKvCluster cluster = settings.NewRaftKv(shards: 1);
            await cluster.StartAsync(cancellation);
            BenchServer leader = await cluster.LeaderAsync(cancellation);
            LoadPlan plan = Loads.Own(cluster.OwnProtocol, 64) with { Endpoints = [leader.Endpoint], Seed = settings.Seed };
            GroupStatus before = await StatusAsync();
            await using (Load counted = Load.Start(plan)) await counted.WaitAsync(settings.Duration, _ => { }, cancellation);
            GroupStatus after = await StatusAsync();

            // Each put is one entry and one revision.
            double puts = after.Revision - before.Revision, others = after.Applied - before.Applied - puts, seconds = settings.Duration.TotalSeconds;
            rounds.Add((puts / seconds, others / seconds, await FindPlantedAsync(cluster, leader, plan, cancellation)));

            async Task<GroupStatus> StatusAsync() =>
                await cluster.GroupAsync(leader, cancellation) ?? throw new LoadException($"{leader.Name} does not tell its status");
        }

        int checkBytes = CheckMarks.Command(deepId: 0).Length;
        FigureOutput share = Of("other entries, % of the puts", round => 100 * round.Others / round.Puts);
        FigureOutput found = Of("from the start of a differing replica to the verdict, s", round => round.FoundSeconds);
        return new BenchOutput(
            Name, "puts of 64 clients to one shard; every entry of its log that is no put counts as a check",
            [Findings.Below(share.Figure, share.Value?.Median, MaxPercent), Findings.AtMost(found.Figure, found.Value?.Median, MaxSeconds)],
            Figures:
            [
                Of("puts/s", round => round.Puts), Of("other entries/s", round => round.Others),
                Of("bytes/s of their commands", round => round.Others * checkBytes), share, found,
            ]);

        FigureOutput Of(string name, Func<(double Puts, double Others, double FoundSeconds), double?> figure) =>
            new(name, CompareSettings.RaftKv, SpreadOutput.Of(rounds, figure));
    }

    /// <summary>Returns the seconds until the controller has found the difference. The load keeps the shard from the check before a sleep.</summary>
    private static async Task<double> FindPlantedAsync(RaftKvCluster cluster, BenchServer leader, LoadPlan plan, CancellationToken cancellation)
    {
        (int number, BenchServer follower) = cluster.Servers.Index().First(server => server.Item != leader);
        await follower.KillAsync();
        ChangeChainHash(new NodeLayout(cluster.Nodes[number].Directory));
        using RaftKvClient admin = new(new RaftKvClientOptions { Endpoints = [leader.Endpoint] });
        await using Load load = Load.Start(plan);
        Stopwatch clock = Stopwatch.StartNew();
        follower.Start();
        while ((await admin.GetCheckAsync(cluster.Map.Shards[0].Id, cancellation)).Value?.Mismatch is null)
        {
            follower.FailIfEnded();
            if (clock.Elapsed > Patience) throw new LoadException($"the differing replica was not found within {Patience.TotalSeconds} s");
            await load.WaitAsync(LookInterval, _ => { }, cancellation);
        }

        return clock.Elapsed.TotalSeconds;
    }

    private static void ChangeChainHash(NodeLayout node)
    {
        StoreDirectories stores = new(node.Shards);
        var (group, generation) = stores.List()[^1];
        using RocksEnvironment rocks = new(Limits.Mebi);
        using RocksOrderedStore store = RocksOrderedStore.Open(rocks, stores.Of(group, generation));
        byte[] meta = store.Get([MetaKey])!;
        meta[ChainHashAt] ^= 1;
        WriteBatch batch = new();
        batch.Put([MetaKey], meta);
        store.Write(batch);
        store.Flush();
    }
}
