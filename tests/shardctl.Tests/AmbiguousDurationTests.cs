using RaftKv.Shardctl.Backup;

namespace RaftKv.Shardctl.Tests;

public sealed class AmbiguousDurationTests
{
    [Theory]
    [InlineData("backup run saved --keep 1M", "--keep 1M: M can mean minutes (1m) or months (31d); backups are kept for the longer time")]
    [InlineData("backup run saved --base-every=2M", "--base-every 2M: M can mean minutes (2m) or months (62d); it is read as minutes")]
    [InlineData("backup run saved --log-every 1M --rate 1M", "--log-every 1M")]
    [InlineData("du --from saved --to-time -1M", "--to-time -1M")]
    [InlineData("--timeout 1M put 1M 1M", "--timeout 1M")]
    [InlineData("node drain n1 --wait=1h5M", "--wait 1h5M")]
    [InlineData("auth max-age 1M", "duration 1M")]
    [InlineData("config set history-size=64M history=1M down-after=5m", "history 1M")]
    [InlineData("config set history=10MIN down-after=5M --timeout 500MS", "down-after 5M")]
    public void Only_a_duration_with_a_capital_M_gets_a_warning(string line, string warning) =>
        Assert.StartsWith(warning, Assert.Single(AmbiguousDurations.WarningsOf(Program.Root.Parse(line))), StringComparison.Ordinal);

    [Theory]
    [InlineData("", 7)]
    [InlineData("--keep 1440m", 1)]
    [InlineData("--keep 1M", 31)]
    [InlineData("--keep 2M1D", 63)]
    [InlineData("--keep 43200M", 36_500)]
    public void Backups_are_kept_by_the_longer_reading(string option, int days) =>
        Assert.Equal(TimeSpan.FromDays(days), BackupVerb.RetentionOf(Program.Root.Parse($"backup run saved {option}")));

    [Fact]
    public async Task The_command_still_runs()
    {
        await using FakeNode node = new(new FakeReply(200, """{"quotas":[]}"""));
        Shardctl.Ended ended = await Shardctl.RunAsync("quota", "list", "--timeout", "1M", "--endpoints", $"{node.Endpoint}");
        Assert.Equal(ExitCode.Ok, ended.ExitCode);
        Assert.StartsWith("shardctl: warning: --timeout 1M: ", ended.Error, StringComparison.Ordinal);
    }
}
