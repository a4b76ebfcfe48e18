using System.Diagnostics;

namespace RaftKv.Repository.Tests;

/// <summary>tests/watchdog.sh ends a test program that stands still, and never one that is only slow.</summary>
public sealed class WatchdogTests : IDisposable
{
    private const int Stalled = 124;
    private readonly DirectoryInfo _directory = Directory.CreateTempSubdirectory("watchdog-");

    private string Log => Path.Combine(_directory.FullName, "log");

    public void Dispose() => _directory.Delete(recursive: true);

    [Fact]
    public async Task A_program_that_prints_may_run_longer_than_the_limit() =>
        Assert.Equal(7, await RunAsync(seconds: 3, "for i in {1..45}; do echo $i; sleep 0.1; done; exit 7"));

    [Fact]
    public async Task A_silent_program_is_ended() => Assert.Equal(Stalled, await RunAsync(seconds: 1, "sleep 600"));

    [Fact]
    public async Task Silence_does_not_count_while_the_pause_file_exists() =>
        Assert.Equal(0, await RunAsync(seconds: 1, "sleep 2.5", pauseFile: Log));

    private async Task<int> RunAsync(int seconds, string script, string pauseFile = "")
    {
        ProcessStartInfo start = new(Path.Combine(Repository.Root, "tests/watchdog.sh"), [$"{seconds}", Log, "bash", "-c", script]);
        start.Environment["PAUSE_FILE"] = pauseFile;
        start.Environment["FOREGROUND"] = "false";
        using Process watchdog = Process.Start(start)!;
        await watchdog.WaitForExitAsync();
        return watchdog.ExitCode;
    }
}
