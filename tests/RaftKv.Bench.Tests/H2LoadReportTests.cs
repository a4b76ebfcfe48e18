using RaftKv.Contracts.Etcd;

namespace RaftKv.Bench.Tests;

/// <summary>gRPC reports failures with HTTP 200, so h2load takes them for successes. They must not count.</summary>
public sealed class H2LoadReportTests
{
    private static readonly string[] Log = ["1000\t200\t10", "1000\t200\t30", "1020\t200\t20"];

    /// <summary>The answer of revision 127 has 9 bytes. Those of 128 and 129 have 10.</summary>
    [Theory]
    [InlineData(29, 3)]
    [InlineData(20, 2)]
    [InlineData(0, 0)]
    public void A_put_counts_only_if_its_message_came(int bodyBytes, int good)
    {
        Tally tally = Report(bodyBytes, Log).CountPuts(3, new PutResponse { Header = new ResponseHeader { Revision = 130 } });
        Assert.Equal((good, 3 - good), (tally.Puts.Count, tally.Unknown.Values.Sum()));
    }

    [Fact]
    public void Failed_and_unsent_gets_are_counted_and_do_not_improve_the_latency()
    {
        H2LoadReport report = Report(14, [.. Log, "1000\t-1\t90"]);
        Tally tally = report.CountGets(5, new RangeResponse { Count = 1 });
        Assert.Equal((2, 3, 25), (tally.Gets.Count, tally.FailedGets.Values.Sum(), tally.Gets.MeanMicros));
        Assert.Equal(TimeSpan.FromMicroseconds(90), report.Elapsed);
    }

    [Fact]
    public void A_run_without_answers_is_a_failure() => Assert.Throws<LoadException>(() => Report(0, []));

    [Fact]
    public async Task A_missing_program_is_named_with_its_package() => Assert.Equal(
        "no-such-tool is not installed; Debian has it in the package tools",
        (await Assert.ThrowsAsync<LoadException>(() => new Tool("no-such-tool", "tools").RunAsync([], CancellationToken.None))).Message);

    private static H2LoadReport Report(int bodyBytes, string[] log) =>
        new($"traffic: 900B (900) total, 50B (50) headers (space savings 90.00%), {bodyBytes}B ({bodyBytes}) data", log);
}
