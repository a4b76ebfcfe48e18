using RaftKv.Bench.Meters;
using RaftKv.Client;

namespace RaftKv.Bench.Tests;

/// <summary>A shell script stands in for the load program, so nothing connects to the plan's endpoint.</summary>
public sealed class ClientProgramTests
{
    /// <summary>The script answers the connect command, the first call and the warm-up.</summary>
    private const string WarmsUp = "echo 'Library 1.0.0'; read -r c; echo; read -r c; echo 9 9; read -r c; echo 9 9 9 9 9; read -r c; ";

    [Fact]
    public async Task Only_the_calls_after_the_warm_up_count()
    {
        LoadResult result = await RunAsync(WarmsUp + "echo 500000 100 200 30; read -r c");
        Assert.Equal((6.0, 200L), (result.Throughput, result.Tally.Puts.MaxMicros));
    }

    [Fact]
    public async Task A_failed_call_fails_the_run_with_its_reason()
    {
        LoadException failure = await Assert.ThrowsAsync<LoadException>(() => RunAsync(WarmsUp + "echo no-leader >&2; exit 1"));
        Assert.Equal("Library 1.0.0 failed: no-leader", failure.Message);
    }

    private static async Task<LoadResult> RunAsync(string script)
    {
        CancellationToken cancellation = TestContext.Current.CancellationToken;
        await using ClientProgram program = await ClientProgram.StartAsync("sh", ["-c", script], cancellation);
        LoadPlan plan = new() { Protocol = LoadProtocol.RaftKvHttp2, Endpoints = [new ClientEndpoint("127.0.0.1", 1)] };
        return await program.RunAsync(plan, new ProcessMeter([]), device: null, cancellation);
    }
}
