using RaftKv.Shardctl.Bench;
using RaftKv.Shardctl.Bench.Suites;

namespace RaftKv.Shardctl.Tests.Bench;

public sealed class SecureSuiteTests
{
    [Fact]
    public void The_direct_share_is_of_all_calls_of_a_run()
    {
        string before = Metrics(direct: 10, done: 50, refused: 0), after = Metrics(direct: 85, done: 130, refused: 20);
        Assert.Equal(0.75, SecureSuite.DirectShare(before, after));
        Assert.Null(SecureSuite.DirectShare("", after));
        Assert.Null(SecureSuite.DirectShare(after, after));

        static string Metrics(int direct, int done, int refused) =>
            $"raftkv_server_requests_direct_total {direct}\n# TYPE grpc_server_handled_total counter\n"
            + $"grpc_server_handled_total{{grpc_code=\"OK\"}} {done}\ngrpc_server_handled_total{{grpc_code=\"PermissionDenied\"}} {refused}\n";
    }

    [Theory]
    [InlineData(64, "3.5 ≥ 3 True, 0.4 ≤ 0.5 True, 0.7 ≥ 0.6 True, 0.5 ≥ 0.99 False, 0 0 True")]
    [InlineData(8, "3.5 ≥ 4 False, 0.4 ≤ 0.5 True, 0.7 ≥ 0.8 False, 0.5 ≥ 0.99 False, 0 0 True")]
    public void The_secure_cluster_is_judged_beside_etcd_and_beside_the_plain_one(int connections, string findings)
    {
        CaseOutput secure = Case("raftkv", puts: 700, seed: 1) with { ComparedWith = "etcd, puts", Ratio = new(3.5, 3.5, 3.5), P99Ratio = new(0.4, 0.4, 0.4) };
        BenchOutput output = SecureSuite.Report([secure, Case(SecureSuite.Plain, puts: 1000, seed: 2)], load => load.Seed / 2.0);
        Assert.Equal(findings, string.Join(", ", output.Findings.Select(one => FormattableString.Invariant($"{one.Value} {one.Goal} {one.IsReached}"))));

        CaseOutput Case(string system, int puts, int seed) => new(
            "puts", system, null, null, null, null, null, null, null, null, null, null, null, 0,
            [Sample.Output(puts) with { Connections = connections, Seed = seed }]);
    }
}
