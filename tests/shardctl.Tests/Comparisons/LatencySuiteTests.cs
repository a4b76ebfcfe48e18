using RaftKv.Bench.Calls;
using RaftKv.Comparisons;
using RaftKv.Comparisons.Servers;
using RaftKv.Comparisons.Suites;

namespace RaftKv.Shardctl.Tests.Comparisons;

public sealed class LatencySuiteTests : IDisposable
{
    private static readonly TimeSpan Patience = TimeSpan.FromSeconds(90);
    private static readonly TimeSpan RoundTrip = TimeSpan.FromMilliseconds(2);
    private readonly string _directory = Directory.CreateTempSubdirectory("latency-").FullName;

    public void Dispose() => Directory.Delete(_directory, recursive: true);

    [Fact]
    public void A_latency_is_the_mean_of_the_nodes_medians_and_a_failed_call_is_the_slowest()
    {
        const double Failed = double.PositiveInfinity;
        BenchOutput bench = LatencySuite.Report(
            "t",
            RoundTrip,
            [("etcd", [Round([4], [4])]), ("baseline", [Round([10], [14])]), ("raftkv", [Round([1, 2, 90], [3, 10, Failed])])]
        );
        CallLatencyOutput own = bench.Latencies!.Value.First(row => row.System == "raftkv");
        Assert.Equal([6, 3, 1.5, 0.5], new[] { own.Millis, own.RoundTrips, own.Ratio, own.BaselineRatio }.Select(one => one!.Median));
        Assert.Equal([2.0, 10.0], own.NodeMillis.OfType<double>());
        Assert.Equal(1, own.Failures);
        Assert.Equal(WaitingCaller.Calls.Count, bench.Figures!.Value[^1].Value!.Median);
    }

    [Fact]
    public void A_node_whose_calls_fail_leaves_the_latency_unknown()
    {
        BenchOutput bench = LatencySuite.Report("t", RoundTrip, [("raftkv", [Round([1], [double.PositiveInfinity])])]);
        Assert.All(bench.Latencies!.Value, row => Assert.True(row is { Millis: null, RoundTrips: null, Failures: 1 }));
    }

    /// <summary>No replicated write can be faster than a round trip, so the bound shows that the nodes use the proxy.</summary>
    [Fact, Trait("Stage", "long")]
    public async Task Every_call_succeeds_at_every_node_behind_the_proxy()
    {
        using CancellationTokenSource limit = new(Patience);
        TimeSpan roundTrip = TimeSpan.FromMilliseconds(20);
        string program = NodeUnderTest.Program;
        await using RaftKvCluster cluster = new("raftkv", program, Path.Combine(_directory, "cluster"), shards: 2, roundTrip: roundTrip);
        await cluster.StartAsync(limit.Token);
        await Task.WhenAll(
            cluster.Servers.Select(async server =>
            {
                using WaitingCaller caller = new(server.Endpoint, cluster.Map, pause: TimeSpan.Zero, limit.Token);
                Dictionary<string, double> millis = await caller.CycleAsync();

                // A call may fail while the new cluster moves its leaders.
                for (int retry = 0; retry < 3 && millis.Values.Any(double.IsInfinity); retry++)
                    millis = await caller.CycleAsync();
                Assert.All(WaitingCaller.Calls, call => Assert.True(double.IsFinite(millis[call]), $"'{call}' failed at {server.Name}"));
                Assert.True(millis["guarded put"] >= roundTrip.TotalMilliseconds);
            })
        );
    }

    /// <summary>Gives every kind of call the same times.</summary>
    private static LatencyRound Round(params double[][] millisOfServers) =>
        new(
            [
                .. from call in WaitingCaller.Calls
                from server in millisOfServers.Index()
                from millis in server.Item
                select new TimedCall(server.Index, call, millis),
            ],
            FailedWrites: 0
        );
}
