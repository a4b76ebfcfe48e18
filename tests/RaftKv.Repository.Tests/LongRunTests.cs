using System.Diagnostics;
using System.Text.RegularExpressions;

namespace RaftKv.Repository.Tests;

/// <summary>Tests which stages <c>tests/run.sh --long</c> repeats. The stages themselves run in a repository of stubs.</summary>
public sealed class LongRunTests : IDisposable
{
    private const string Stubs = """
        stub() { mkdir -p "$(dirname "$1")" && printf '#!/bin/sh\n%s\n' "$2" >"$1" && chmod +x "$1"; }
        stub artifacts/dotnet 'echo "$SDK_VERSION"'
        stub tests/deps.sh true
        stub artifacts/bin/RaftKv.Simulator/release/RaftKv.Simulator \
            '[ "$1" != extra-themes ] || exec printf "%s\n" Backups Merges
            echo simulator >>artifacts/ran; eval "$SIMULATE"; echo "2 passed, 0 failed"'
        stub tests/mutants/run.sh 'echo mutants >>artifacts/ran; echo "3 passed, ${UNCAUGHT:-0} failed"'
        stub artifacts/bin/A.Tests/release/A.Tests 'while [ "$1" != -xml ]; do shift; done
            if mkdir artifacts/once; then result=failed; else result=passed; fi; echo "<assembly $result=\"1\">" >"$2"'
        stub tests/A.Tests/Flaky.cs 'class Flaky'
        mkdir -p docs node/RaftKv.{Kv,Node}
        cp "$ROOT"/tests/{run,watchdog}.sh tests
        echo artifacts >.gitignore
        git init --quiet && git config user.name test && git config user.email test@example.org
        git add . && git commit --quiet --message stubs
        """;

    private const string NodeStages = "native clusters faults upgrade-test real-programs";
    private const string AllStages = $"searches simulator {NodeStages} console io-searches mutants dist-test";

    private readonly DirectoryInfo _directory = Directory.CreateTempSubdirectory("long-run-");

    public void Dispose() => _directory.Delete(recursive: true);

    [Fact]
    public async Task Only_stages_that_have_passed_on_the_same_inputs_are_skipped_and_they_still_count()
    {
        (string Before, string Repeated)[] steps =
        [
            ("", "mutants"),
            ("", ""),
            ("FRESH=1", "mutants simulator"),
            ("echo >docs/benchmarks.md; echo >node/RaftKv.Node/A.cs;", "mutants"),
            ("echo >>docs/benchmarks.md; git add .; git commit --quiet --message edits;", ""),
            ("echo >>node/RaftKv.Node/A.cs;", "mutants"),
            ("chmod +x node/RaftKv.Node/A.cs;", "mutants"),
            ("rm node/RaftKv.Node/A.cs;", "mutants"),
            ("touch 'unknown file';", "mutants simulator"),
            ("LONG_SIM_SEEDS=5", "simulator"),
            ("SDK_VERSION=11", "mutants simulator"),
        ];
        await BashAsync(Stubs);
        string totals = (await RunAsync("UNCAUGHT=1")).Split("; ")[1];
        Assert.EndsWith(" passed, 1 failed", totals, StringComparison.Ordinal);
        foreach ((string before, string repeated) in steps)
            Assert.Equal((before, $"exit 0; {totals.Split(',')[0]}, 0 failed; ran {repeated}".TrimEnd()), (before, await RunAsync(before)));
    }

    [Fact]
    public async Task An_edit_repeats_the_stages_that_read_the_file()
    {
        (string File, string Stages)[] edits =
        [
            ("docs/contributing/benchmarks.md", ""),
            ("CHANGELOG.md", ""),
            ("tests/RaftKv.Repository.Tests/AuditTests.cs", "searches"),
            ("docs/reference/http-api.md", "native clusters"),
            ("docs/operating/upgrade.md", "native clusters upgrade-test"),
            ("docs/reference/csharp-client.md", "dist-test"),
            ("node/Clients/RaftKv.Client/README.md", "native clusters dist-test"),
            ("deploy/monitoring/alerts.test.yml", "clusters dist-test"),
            ("tests/mutants/catchers.txt", "mutants"),
            ("tests/shardctl.Tests/Shardctl.cs", "native clusters"),
            ("tests/RaftKv.Kv.Tests/RaftKv.Kv.Tests.csproj", "searches mutants"),
            ("tests/RaftKv.Simulator/World.cs", "searches simulator mutants"),
            ("tests/RaftKv.Node.Tests/Api/KvTests.cs", $"{NodeStages} io-searches mutants"),
            ("node/RaftKv.Node/Host/NodeProcess.cs", $"{NodeStages} console io-searches mutants dist-test"),
            ("node/RaftKv.Raft/RaftGroup.cs", AllStages),
            ("Directory.Packages.props", AllStages),
        ];
        ILookup<string, string> readers = await ReadersAsync();
        Assert.All(edits, edit => Assert.Contains(edit.File, Repository.Files));
        Assert.All(edits, edit => Assert.Equal(edit.Stages, string.Join(' ', readers[edit.File])));

        // A stage that reads a project also reads the projects that it references.
        string[] projects = [.. Repository.Files.Where(file => file.EndsWith(".csproj", StringComparison.Ordinal))];
        Assert.Empty(
            from project in projects
            let text = Repository.ReadText(project) + (project.EndsWith(".Tests.csproj", StringComparison.Ordinal) ? SharedByTests() : "")
            from referenced in projects
            where text.Contains($"/{Path.GetFileName(referenced)}\"", StringComparison.Ordinal)
            from stage in readers[project].Except(readers[referenced])
            select $"{stage} reads {project}, but not {referenced}");

        static string SharedByTests() => Repository.ReadText("tests/Directory.Build.props");
    }

    [Fact]
    public async Task The_nightly_workflow_has_a_job_for_each_stage()
    {
        Assert.EndsWith($": {AllStages}\n", await BashAsync("! \"$ROOT/tests/run.sh\" --inputs none"), StringComparison.Ordinal);
        string matrix = $"stage: [{string.Join(", ", AllStages.Split(' '))}]";
        Assert.Contains(matrix, Repository.ReadText(".github/workflows/nightly.yml"), StringComparison.Ordinal);
    }

    [Fact]
    public async Task Each_exploration_has_new_seeds_and_favours_another_theme_and_ends_with_the_replay_commands()
    {
        await BashAsync(Stubs);
        string output = await BashAsync("""
            export SIMULATE='echo "  replay it with: $*"; exit 1'
            for night in 1 2; do ! EXPLORE=$night tests/run.sh --long simulator; done
            """);
        MatchCollection favoured = Regex.Matches(output, @"(?m)^replay it with: run --start (\d+) --seeds 250 --theme (\w+)$");
        Assert.Equal(["100001", "200001"], favoured.Select(run => run.Groups[1].Value));
        Assert.Distinct(favoured.Select(run => run.Groups[2].Value));
    }

    [Fact]
    public async Task A_quick_run_counts_the_simulator_and_neither_builds_nor_runs_a_suite_that_starts_nodes()
    {
        await BashAsync(Stubs);
        string output = await BashAsync("""
            mkdir tests/shardctl.Tests artifacts/once
            touch tests/A.Tests/A.Tests.csproj tests/shardctl.Tests/shardctl.Tests.csproj
            tests/run.sh --quick && cat artifacts/quick.slnf
            """);
        Assert.Contains("\n3 passed, 0 failed\n", output, StringComparison.Ordinal);
        Assert.DoesNotContain("shardctl", output, StringComparison.Ordinal);
    }

    /// <summary>The stage holds a named pipe open, so the pipe ends when the stage does.</summary>
    [Theory]
    [InlineData("TERM")]
    [InlineData("KILL")]
    public async Task A_signal_to_the_process_group_ends_the_stages(string signal)
    {
        await BashAsync(Stubs);
        await BashAsync($"""
            mkfifo artifacts/pipe
            SIMULATE='sleep 300 >artifacts/pipe' setsid tests/run.sh --long simulator >artifacts/output 2>&1 &
            exec <artifacts/pipe 2>/dev/null
            kill -{signal} -- -$!
            timeout 240 cat
            """);
    }

    [Fact]
    public async Task Stress_counts_a_failure_although_later_rounds_pass()
    {
        await BashAsync(Stubs);
        Assert.EndsWith("\n2 passed, 1 failed\n", await BashAsync("! TIMES=3 tests/run.sh --stress Flaky"), StringComparison.Ordinal);
    }

    /// <summary>Maps each file of the real tree to the stages that read it. An empty repository stands in for the tree's own.</summary>
    private async Task<ILookup<string, string>> ReadersAsync()
    {
        string rows = await BashAsync($"""
            git init --quiet && export GIT_DIR=$PWD/.git GIT_WORK_TREE=$ROOT
            for stage in {AllStages}; do "$ROOT/tests/run.sh" --inputs $stage | sed "s/^/$stage /"; done
            """);
        return rows.TrimEnd().Split('\n').Select(row => row.Split(' ', 2)).ToLookup(row => row[1], row => row[0]);
    }

    private Task<string> RunAsync(string before = "") => BashAsync($"""
        : >artifacts/ran
        {before} tests/run.sh --long simulator mutants >artifacts/output
        echo -n "exit $?; $(tail -n 1 artifacts/output); ran" $(sort -u artifacts/ran)
        """);

    private async Task<string> BashAsync(string script)
    {
        Prerequisites.Program("git", "git");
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
