namespace RaftKv.Simulator.Tests;

/// <summary>
/// Pins the round trips and syncs that a call waits for, one after another. The command <c>costs</c> of the simulator prints them all. If a
/// change lowers a count, lower its limit too.
/// </summary>
public sealed class CallCostTests
{
    /// <summary>The turns of the pumps take a little time too.</summary>
    private const double Slack = 0.15;

    private static readonly CallKind[] s_kinds = Enum.GetValues<CallKind>();

    // The order is get, range, put, guarded put, put to its event, transaction, grant, renewal, lock, prefix delete, list.
    [Theory]
    [InlineData(8, false, "1 1 2 2 2 2 1 1 2 2 1", "1 1 1 1 1 2 1 1 2 2 1")]
    [InlineData(1, false, "1 1 1 1 1 1 1 1 1 1 1", "1 1 1 1 1 1 1 1 1 1 1")]
    [InlineData(8, true, "0 0 1 1 1 2 1 1 2 2 0", "0 0 1 1 1 2 1 1 2 2 0")]
    public void An_idle_cluster_needs_exactly_these_round_trips_and_syncs(int shards, bool countsSyncs, string atLeader, string elsewhere)
    {
        CallCosts costs = new(new(Nodes: 3, shards), countsSyncs, isBusy: false);
        double[][] counts = [.. s_kinds.Select(costs.Count)];
        IEnumerable<string> byNode = Enumerable.Range(0, 3).Select(node => string.Join(' ', counts.Select(at => Whole(at[node]))));
        Assert.Equal([atLeader, elsewhere, elsewhere], byNode);
    }

    [Theory]
    [InlineData(3, 1, 0), InlineData(3, 8, 0), InlineData(5, 8, 0), InlineData(9, 8, 3)]
    public void A_list_of_ten_keys_needs_no_more_round_trips_than_a_range_at_any_node(int nodes, int shards, int zones)
    {
        CallCosts costs = new(new(nodes, shards, Zones: zones), delaysSyncs: false, isBusy: false);
        double[] ranges = costs.Count(CallKind.Range);
        Assert.All(costs.Count(CallKind.List), (list, node) => Assert.InRange(Whole(list), 1, Whole(ranges[node])));
    }

    [Fact, Trait("Stage", "long")]
    public void Beside_other_writers_the_mean_of_all_nodes_stays_below_these_round_trips()
    {
        double[] limits = [1.4, 1.6, 1.7, 1.7, 1.9, 2.3, 1.2, 1.2, 2.4, 2.3, 1.6];
        CallCosts costs = new(new(Nodes: 3, Shards: 8), delaysSyncs: false, isBusy: true);
        Assert.All(s_kinds, kind => Assert.InRange(costs.Count(kind).Average(), 1, limits[(int)kind]));
    }

    [Theory, Trait("Stage", "long")]
    [InlineData(9, 3, 3.2), InlineData(5, 5, 2.2)]
    public void An_idle_cluster_in_three_zones_stays_below_these_round_trips(int nodes, int replicas, double crossShard) =>
        ExpectInZones(nodes, replicas, isBusy: false, [1.8, 1.8, 2.1, 2.1, 2.1, crossShard, 1.1, 1.1, crossShard, crossShard, 1.8]);

    [Theory, Trait("Stage", "long")]
    [InlineData(9, 3, new[] { 2.0, 2.2, 2.3, 2.3, 2.5, 3.4, 1.2, 1.2, 3.6, 3.6, 2.2 })]
    [InlineData(5, 5, new[] { 2.0, 2.2, 2.3, 2.3, 2.5, 2.3, 1.2, 1.2, 2.5, 2.3, 2.2 })]
    public void Beside_other_writers_a_cluster_in_three_zones_stays_below_these_round_trips(int nodes, int replicas, double[] limits) =>
        ExpectInZones(nodes, replicas, isBusy: true, limits);

    private static void ExpectInZones(int nodes, int replicas, bool isBusy, double[] limits)
    {
        CallCosts costs = new(new(nodes, Shards: 8, replicas, Zones: 3), delaysSyncs: false, isBusy);
        Assert.All(s_kinds, kind => Assert.InRange(costs.Count(kind).Average(), 1, limits[(int)kind]));
    }

    private static double Whole(double count) => Math.Ceiling(Math.Max(0, count - Slack));
}
