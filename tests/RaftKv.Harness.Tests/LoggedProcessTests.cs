using RaftKv.Harness.Cluster;
using RaftKv.TestSupport.Nodes;

namespace RaftKv.Harness.Tests;

/// <summary>The playground, the benchmarks and the harness all start and end their servers through <see cref="LoggedProcess"/>.</summary>
public sealed class LoggedProcessTests : IDisposable
{
    private readonly string _log = Path.GetTempFileName();

    public void Dispose() => File.Delete(_log);

    [Fact]
    public async Task A_process_that_obeys_SIGTERM_is_not_killed()
    {
        LoggedProcess process = Start("exec sleep 600");
        Assert.Null(process.ExitCode);
        Assert.True(await process.StopAsync(Timeout.InfiniteTimeSpan, TestContext.Current.CancellationToken));
        Assert.Equal(NodeExit.Terminated, process.ExitCode);
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task A_process_that_ignores_SIGTERM_is_killed_after_the_timeout_or_in_a_hurry(bool isHurried)
    {
        LoggedProcess process = Start("trap '' TERM; echo ready; exec sleep 600");
        await Wait.UntilAsync("the process ignores SIGTERM", () => Task.FromResult(new FileInfo(_log).Length > 0));
        Assert.False(await process.StopAsync(isHurried ? Timeout.InfiniteTimeSpan : TimeSpan.Zero, new CancellationToken(isHurried)));
        Assert.Equal(NodeExit.Killed, process.ExitCode);
    }

    [Fact]
    public async Task An_exit_code_outlasts_a_late_kill_and_a_complaint_does_not_outlast_a_restart()
    {
        LoggedProcess first = Start("echo 'raftkv-node: no disk' >&2; exit 3");
        await first.Exited;
        await first.KillAsync();
        Assert.Equal((3, "no disk"), (first.ExitCode, first.Complaint));
        LoggedProcess second = Start("exit 4");
        await second.Exited;
        Assert.Equal((4, null), (second.ExitCode, second.Complaint));
    }

    private LoggedProcess Start(string script) => LoggedProcess.Start(_log, "sh", "-c", script);
}
