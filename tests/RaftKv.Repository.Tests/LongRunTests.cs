using System.Diagnostics;

namespace RaftKv.Repository.Tests;

/// <summary>Runs <c>tests/run.sh --long</c> in a repository of stubs, with one stage in the background and one in the foreground.</summary>
public sealed class LongRunTests : IDisposable
{
    private const string Stubs = """
        stub() { mkdir -p "$(dirname "$1")" && printf '#!/bin/sh\n%s\n' "$2" >"$1" && chmod +x "$1"; }
        stub artifacts/dotnet true
        stub tests/deps.sh true
        stub artifacts/bin/RaftKv.Simulator/release/RaftKv.Simulator 'echo simulator >>artifacts/ran; echo "2 passed, 0 failed"'
        stub tests/mutants/run.sh 'echo mutants >>artifacts/ran; echo "3 passed, ${UNCAUGHT:-0} failed"'
        cp "$ROOT"/tests/{run,watchdog}.sh tests
        echo artifacts >.gitignore
        git init --quiet && git add . && git -c user.name=test -c user.email=test@example.org commit --quiet --message stubs
        """;

    private readonly DirectoryInfo _directory = Directory.CreateTempSubdirectory("long-run-");

    public void Dispose() => _directory.Delete(recursive: true);

    [Fact]
    public async Task Only_stages_that_have_passed_on_the_same_sources_are_skipped_and_they_still_count()
    {
        const string AllAgain = "exit 0; 19 passed, 0 failed; ran mutants simulator";
        Prerequisites.Program("git", "git");
        await BashAsync(Stubs);
        Assert.Equal("exit 1; 19 passed, 1 failed; ran mutants simulator", await RunAsync("UNCAUGHT=1"));
        Assert.Equal("exit 0; 19 passed, 0 failed; ran mutants", await RunAsync());
        Assert.Equal("exit 0; 19 passed, 0 failed; ran", await RunAsync());
        Assert.Equal(AllAgain, await RunAsync("FRESH=1"));
        Assert.Equal(AllAgain, await RunAsync("echo >>tests/deps.sh;"));
        Assert.Equal(AllAgain, await RunAsync("touch new-file;"));
        Assert.Equal(AllAgain, await RunAsync("LONG_SIM_SEEDS=5"));
    }

    private Task<string> RunAsync(string before = "") => BashAsync($"""
        : >artifacts/ran
        {before} tests/run.sh --long simulator mutants >artifacts/output
        echo -n "exit $?; $(tail -n 1 artifacts/output); ran" $(sort -u artifacts/ran)
        """);

    private async Task<string> BashAsync(string script)
    {
        ProcessStartInfo start = new("bash", ["-c", script]) { WorkingDirectory = _directory.FullName, RedirectStandardOutput = true };
        start.Environment.Clear();
        start.Environment["PATH"] = $"{_directory.FullName}/artifacts:{Environment.GetEnvironmentVariable("PATH")}";
        start.Environment["ROOT"] = Repository.Root;
        using Process bash = Process.Start(start)!;
        string output = await bash.StandardOutput.ReadToEndAsync();
        await bash.WaitForExitAsync();
        Assert.Equal(0, bash.ExitCode);
        return output;
    }
}
