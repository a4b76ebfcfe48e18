using RaftKv.Bench.Meters;

namespace RaftKv.Bench.Tests.Meters;

public sealed class DirectPathMeterTests
{
    [Theory]
    [InlineData(true, 0.75)]
    [InlineData(false, null)]
    public async Task The_share_is_of_all_calls_between_two_samples(bool tellsFirst, double? share)
    {
        Queue<string> texts = new([tellsFirst ? Metrics(direct: 10, done: 50, refused: 0) : "", Metrics(direct: 85, done: 130, refused: 20)]);
        DirectPathMeter meter = new(new ProcessMeter([]), _ => Task.FromResult(texts.Dequeue()));
        while (texts.Count > 0) await meter.SampleAsync(TestContext.Current.CancellationToken);
        Assert.Equal(share, meter.Share);
    }

    private static string Metrics(int direct, int done, int refused) =>
        $"raftkv_server_requests_direct_total {direct}\n# TYPE grpc_server_handled_total counter\n"
        + $"grpc_server_handled_total{{grpc_code=\"OK\"}} {done}\ngrpc_server_handled_total{{grpc_code=\"PermissionDenied\"}} {refused}\n";
}
