namespace RaftKv.Shardctl.Tests;

public sealed class DurationTests
{
    [Theory]
    [InlineData("backup run saved --keep 1M", "--keep 1M")]
    [InlineData("backup run saved --base-every=2M", "--base-every 2M")]
    [InlineData("backup run saved --rate 1M --log-every 1M", "--log-every 1M")]
    [InlineData("export --from . --to-time -1M", "-1M")]
    [InlineData("--timeout 1M put 1M 1M", "--timeout 1M")]
    [InlineData("node drain n1 --wait=1h5M", "--wait=1h5M")]
    [InlineData("node drain --wait 5M n1", "--wait=5M")]
    [InlineData("auth max-age 1M", "duration 1M")]
    [InlineData("config set history-size=64M history=1M", "history=1M")]
    [InlineData("config set down-after=5M", "down-after=5M")]
    [InlineData("cert init certs --days 12M", "--days 12M")]
    public async Task A_capital_M_is_refused_with_the_remedy(string line, string named)
    {
        Shardctl.Ended ended = await Shardctl.RunAsync(line.Split(' '));
        Shardctl.Complained(ended, ExitCode.Usage, "a capital M could mean months, so write 30d for a month, 1m for a minute");
        Assert.Contains(named, ended.Error, StringComparison.Ordinal);
    }
}
