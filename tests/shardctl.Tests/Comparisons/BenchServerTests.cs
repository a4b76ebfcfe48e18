using RaftKv.Client;
using RaftKv.Comparisons.Servers;

namespace RaftKv.Shardctl.Tests.Comparisons;

public sealed class BenchServerTests
{
    [Fact]
    public async Task A_server_that_stays_busy_is_named_in_a_warning() =>
        Assert.Equal(
            ["n1 is still busy after 1 s, which may distort the next figures"],
            await WarningsAsync(TimeSpan.FromSeconds(1), "sh", "-c", "while :; do :; done")
        );

    [Fact]
    public async Task An_idle_server_causes_no_warning() => Assert.Empty(await WarningsAsync(Wait.Limit, "sleep", "infinity"));

    private static async Task<List<string>> WarningsAsync(TimeSpan patience, params string[] command)
    {
        const string Log = "/dev/null";
        await using BenchServer server = new("n1", new ClientEndpoint("127.0.0.1", 1), Log, () => LoggedProcess.Start(Log, command));
        server.Start();
        List<string> warnings = [];
        await server.RestAsync(patience, warnings.Add, CancellationToken.None);
        return warnings;
    }
}
