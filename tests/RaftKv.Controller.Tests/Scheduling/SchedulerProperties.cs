using CsCheck;
using RaftKv.Contracts;
using RaftKv.MultiRaft;
using RaftKv.Raft;

namespace RaftKv.Controller.Tests;

/// <summary>Random clusters. Every plan on the way also passes <see cref="PlanChecks"/>.</summary>
public sealed class SchedulerProperties
{
    private const int MaxSteps = 400;

    [Fact]
    public void Any_cluster_comes_to_rest_with_every_shard_in_place() =>
        ForSeeds(seed =>
        {
            ModelCluster cluster = Draw(seed, areNodesEqual: false);
            Assert.True(new ModelRun(cluster).TrySettle(MaxSteps));
            Assert.Equal(0, Holdings.Misplaced(cluster));

            cluster.Nodes.Values[0].SilentSince = cluster.NowMillis - cluster.State.Settings.DownAfterMillis;
            cluster.SetState(cluster.Nodes.Keys[1], NodeState.Draining);
            foreach (string name in (string[])["w", "x", "y", "z"])
                cluster.AddNode(new NodeFacts(name) { Zone = "z0" });
            Assert.True(new ModelRun(cluster).TrySettle(MaxSteps));
            Assert.Equal(0, Holdings.Misplaced(cluster));
        });

    [Fact]
    public void Equal_nodes_end_within_a_tenth_of_the_mean_or_one_replica() =>
        ForSeeds(seed =>
        {
            ModelCluster cluster = Draw(seed, areNodesEqual: true);
            Assert.True(new ModelRun(cluster).TrySettle(MaxSteps));
            Holdings[] nodes = Holdings.Of(cluster);
            var (count, bytes) = (nodes.Average(node => node.Replicas), nodes.Average(node => node.Bytes));
            long largest = cluster.DataShards.Max(shard => shard.Bytes);
            Assert.All(nodes, node => Assert.Equal(count, node.Replicas, tolerance: Math.Max(1, count / 10)));
            Assert.All(nodes, node => Assert.Equal(bytes, node.Bytes, tolerance: Math.Max(largest, bytes / 10)));
        });

    /// <summary>Noise may tip a cluster that stands just at a margin. Flapping is the same change again and again.</summary>
    [Fact]
    public void Noise_does_not_keep_a_cluster_moving() => ForSeeds(Clusters_that_once_flapped_rest);

    [Theory]
    [InlineData(93)]
    [InlineData(190)]
    [InlineData(963)]
    public void Clusters_that_once_flapped_rest(ulong seed)
    {
        ModelCluster cluster = Draw(seed, areNodesEqual: false);
        Assert.True(new ModelRun(cluster, noiseOneIn: 1).TrySettle(MaxSteps));
        ModelRun run = new(cluster, noiseOneIn: 1);
        string[] changes = [.. Enumerable.Range(0, 150).SelectMany(_ => Script.Describe(cluster.State, run.Step(60_000)))];
        Assert.True(changes.CountBy(change => change).All(same => same.Value <= 2), string.Join('\n', changes));
    }

    [Fact]
    public void Noise_moves_nothing_in_an_even_cluster() =>
        Property.ForAll(
            Gen.Int[2, 20],
            Gen.Long[0, 15_000],
            (shards, load) =>
            {
                ModelCluster cluster = new Script($"nodes a b c d; shards abc abc*{shards}").Cluster;
                foreach (ModelShard shard in cluster.DataShards)
                    (shard.Load, shard.Bytes) = (load, 200 * Limits.Mebi);
                Assert.True(new ModelRun(cluster).TrySettle(MaxSteps));
                ModelRun run = new(cluster, noiseOneIn: 1);
                for (int i = 0; i < 100; i++)
                    run.Step();
                Assert.Equal(0, run.Changes);
            },
            cases: (int)Check.Iter / 5
        );

    [Fact]
    public void Explanations_announce_exactly_what_is_planned() =>
        ForSeeds(seed =>
        {
            ModelCluster cluster = Draw(seed, areNodesEqual: false);
            new ModelRun(cluster).Step(millis: 8_000);
            cluster.Nodes.Values[0].SilentSince = cluster.NowMillis - cluster.Random.Below(600_000);
            ClusterView view = cluster.View();
            Plan plan = Scheduler.Plan(view, view.State.Number);
            static bool Announces(string line) => line.StartsWith("The next round", StringComparison.Ordinal);
            Assert.Equal(
                plan.Operations.Select(planned => planned.Shard).Concat(plan.Leaders.Select(move => move.Shard)).Order(),
                view.Shards.Keys.Where(shard => Explanations.OfShard(view, shard).Any(Announces))
            );
            foreach (NodeId node in view.Nodes.Keys)
            {
                Assert.All(Explanations.OfNode(view, node), line => Assert.EndsWith(".", line, StringComparison.Ordinal));
                Assert.Equal(view.State.Shards.Values.Count(shard => shard.IsOn(node)), Explanations.Emptying(view, node).Count);
            }
        });

    [Theory]
    [InlineData(LeaderPolicy.Gather)]
    [InlineData(LeaderPolicy.Spread)]
    public void With_a_sequencer_any_cluster_comes_to_rest_and_noise_does_not_keep_it_moving(LeaderPolicy policy) =>
        ForSeeds(seed =>
        {
            ModelCluster cluster = WithSequencer(Draw(seed, areNodesEqual: false), policy);
            Assert.True(new ModelRun(cluster, noiseOneIn: 1).TrySettle(MaxSteps));
            Assert.Equal(0, Holdings.Misplaced(cluster));
            ModelRun run = new(cluster, noiseOneIn: 1);
            string[] changes = [.. Enumerable.Range(0, 150).SelectMany(_ => Script.Describe(cluster.State, run.Step()))];
            Assert.True(changes.CountBy(change => change).All(same => same.Value <= 2), string.Join('\n', changes));
            ClusterView view = cluster.View();
            Assert.All(view.Shards.Keys.SelectMany(shard => Explanations.OfShard(view, shard)), line =>
                Assert.EndsWith(".", line, StringComparison.Ordinal)
            );
        });

    [Fact]
    public void The_setting_spread_plans_what_release_1_3_planned() =>
        ForSeeds(seed =>
        {
            ModelCluster cluster = WithSequencer(Draw(seed, areNodesEqual: false), LeaderPolicy.Spread);
            cluster.State = cluster.State with { Version = Feature.Gathering.Version };
            for (int step = 0; step < 20; step++)
            {
                ClusterView view = cluster.View();
                ClusterState old = view.State with { Version = Feature.UniqueLeases.Version };
                Plan before = Scheduler.Plan(view with { State = old }, old.Number);
                Assert.Equal(before.Leaders, new ModelRun(cluster).Step().Leaders);
            }
        });

    [Fact]
    public void Leaders_rest_in_one_zone_and_are_spread_from_congestion_on_any_of_its_nodes_until_the_load_falls() =>
        ForSeeds(seed =>
        {
            ModelCluster cluster = DrawLabelled(seed, node => $"z{node % 3}");
            string zone = Assert.Single(SettledZones());
            Congest(node => node.Facts.Zone != zone);
            Assert.Equal(zone, Assert.Single(SettledZones()));
            Congest(node => node.Facts.Zone == zone);
            Assert.Equal(3, SettledZones().Length);

            foreach (ModelNode node in cluster.Nodes.Values)
                node.Pressure = Pressure.None;
            Assert.Equal(3, SettledZones().Length);
            foreach (ModelShard shard in cluster.DataShards)
                shard.Load /= 3;
            Assert.Equal(zone, Assert.Single(SettledZones()));

            void Congest(Func<ModelNode, bool> among) =>
                cluster.Nodes.Values.Where(among).MinBy(_ => cluster.Random.Next())!.Pressure = Pressure.Congestion;

            string[] SettledZones()
            {
                ModelRun run = new(cluster, noiseOneIn: 1);
                for (long millis = 0; millis <= LeaderPressure.QuietMillis(Pace.Default); millis += ModelRun.StepMillis)
                    run.Step();
                Assert.True(run.TrySettle(MaxSteps));
                return [.. cluster.Shards.Values.Select(shard => cluster.Nodes[shard.Leader].Facts.Zone).Distinct()];
            }
        });

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void Leaders_do_not_gather_in_a_zone_if_no_nodes_share_a_label(bool hasLabels) =>
        ForSeeds(seed =>
        {
            ModelCluster cluster = DrawLabelled(seed, node => hasLabels ? $"z{node}" : "");
            for (int step = 0; step < 20; step++)
            {
                ClusterView view = cluster.View();
                Plan before = Scheduler.Plan(
                    view with
                    {
                        State = view.State with { Version = Feature.Gathering.Version },
                    },
                    view.State.Number
                );
                Assert.Equal(before.Leaders, new ModelRun(cluster).Step().Leaders);
            }
        });

    [Fact, Trait("Stage", "long")]
    public void Writes_at_the_threshold_spread_the_leaders_once_and_never_gather_them_again() =>
        ForSeeds(seed =>
        {
            Script script = new("nodes a b c; shards abc abc*8; release 1.4; sequence; shard 1,2,3,4,5,6,7,8 writes 10000");
            for (ulong i = 0; i < seed % 1_000; i++)
                script.Cluster.Random.Next();
            ModelRun run = new(script.Cluster, noiseOneIn: 1);
            for (int second = 0; second < 4_000; second++)
                run.Step(millis: 1_000);
            Assert.InRange(run.HandOvers, 5, 6);
        });

    [Fact]
    public void A_shard_whose_report_has_another_epoch_is_left_alone()
    {
        ClusterView view = new Script("nodes a b c; shards abc ab").Cluster.View();
        ShardStatus shard = view.Shards[Assert.Single(Scheduler.Plan(view, 1).Operations).Shard];
        view.Shards[shard.Id] = shard with { Report = shard.Report! with { Epoch = new ShardEpoch(1, 2) } };
        Assert.Empty(Scheduler.Plan(view, 1).Operations);
    }

    /// <summary>20 cases; <c>CsCheck_Iter=5000</c> makes it 1,000. A smaller seed is no simpler case, so nothing is shrunk.</summary>
    private static void ForSeeds(Action<ulong> assert) => Gen.ULong.Sample(assert, iter: Check.Iter / 5, threads: 1);

    private static ModelCluster WithSequencer(ModelCluster cluster, LeaderPolicy policy)
    {
        ClusterState state = cluster.State;
        cluster.State = state with { Version = Releases.Newest.Version, Since = 0, Settings = state.Settings with { Leaders = policy } };
        foreach (ModelNode node in cluster.Nodes.Values)
        {
            node.QuorumMicros = cluster.Random.Below(10_000);
            if (state.Settings.Replicas > 3)
                node.NeighbourMicros = cluster.Random.Below(node.QuorumMicros.Value + 1);
        }

        return cluster;
    }

    /// <summary>Draws 6 to 15 equal nodes with a sequencer and a light load.</summary>
    private static ModelCluster DrawLabelled(ulong seed, Func<int, string> zoneOf)
    {
        SplitMix random = new(seed);
        int nodes = 6 + (int)random.Below(10);
        ModelCluster cluster = new(replicas: nodes >= 9 && random.Chance(500_000) ? 5 : 3, random.Next());
        for (int i = 0; i < nodes; i++)
            cluster.AddNode(new NodeFacts($"n{i}") { Zone = zoneOf(i) });
        cluster.FoundAtRandom(shards: 4 * nodes, voters: 3);
        foreach (ModelShard shard in cluster.DataShards)
            shard.Load = 100 + random.Below(1_000);
        return WithSequencer(cluster, LeaderPolicy.Gather);
    }

    private static ModelCluster Draw(ulong seed, bool areNodesEqual)
    {
        SplitMix random = new(seed);
        long nodes = 3 + random.Below(8);
        long zones = areNodesEqual ? 0 : random.Below(5);
        long kinds = areNodesEqual ? 1 : 1 + random.Below(3);
        ModelCluster cluster = new(replicas: nodes >= 5 && random.Chance(300_000) ? 5 : 3, random.Next());
        for (int i = 0; i < nodes; i++)
        {
            cluster.AddNode(
                new NodeFacts($"n{i}")
                {
                    Zone = zones == 0 || random.Chance(100_000) ? "" : $"z{random.Below(zones)}",
                    CapacityBytes = (1 + random.Below(kinds)) * 100 * Limits.Gibi,
                    ElectionPriority = (byte)(10 - (random.Below(kinds) / 2)),
                }
            );
        }

        cluster.FoundAtRandom(shards: 1 + (int)random.Below(30), voters: 1 + (int)random.Below(Math.Min(nodes, 5)));
        long maxMebi = 200 + random.Below(1_000);
        foreach (ModelShard shard in cluster.DataShards)
            (shard.Bytes, shard.Load) = (random.Below(maxMebi) * Limits.Mebi, random.Below(16_000) >> (int)random.Below(8));
        return cluster;
    }
}
