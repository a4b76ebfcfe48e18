using System.Diagnostics;
using System.Globalization;
using System.Text.RegularExpressions;

namespace RaftKv.Shardctl.Tests;

/// <summary>The tour in README.md works from top to bottom as it is typed there: it prints what the README shows, and ends with a working cluster.</summary>
public sealed partial class ReadmeTourTests : IDisposable
{
    private static readonly TimeSpan Patience = TimeSpan.FromSeconds(90);
    private readonly string _directory = Directory.CreateTempSubdirectory("tour-").FullName;
    private readonly StartedProcesses _processes = new();

    [Fact]
    public async Task The_tour_can_be_typed_as_it_stands()
    {
        Prerequisites.Program("curl", "curl");
        int port = Shardctl.PlaygroundPort();
        Directory.CreateDirectory(Path.Combine(_directory, "bin"));
        string programs = Path.Combine(AppContext.BaseDirectory, "../..");
        File.CreateSymbolicLink(
            Path.Combine(_directory, "bin/shardctl"),
            Path.GetFullPath(Path.Combine(programs, "shardctl/release/shardctl"))
        );
        File.CreateSymbolicLink(
            Path.Combine(_directory, "bin/raftkv-node"),
            Path.GetFullPath(Path.Combine(programs, "RaftKv.Node/release/RaftKv.Node"))
        );

        Process playground = Start("env", "--default-signal=INT", "bin/shardctl", "playground", "--client-port", $"{port}");
        using CancellationTokenSource startLimit = new(Patience);
        while (
            await playground.StandardOutput.ReadLineAsync(startLimit.Token) is { } line
            && !line.Contains("ready after", StringComparison.Ordinal)
        ) { }

        string tour = DocumentExamples.Read("README.md").Split("\n## A tour\n")[1].Split("\n## ")[0];
        string commands = string.Concat(BlocksOf(tour, language: ""));
        commands = Port().Replace(commands, found => $"{port + int.Parse(found.Value, CultureInfo.InvariantCulture) - 2379}");
        Process shell = Start("bash", "-ec", commands);
        using CancellationTokenSource limit = new(Patience);
        string printed = await shell.StandardOutput.ReadToEndAsync(limit.Token);
        await shell.WaitForExitAsync(limit.Token);

        Assert.True(shell.ExitCode == 0, $"exit code {shell.ExitCode} after\n{printed}");
        Assert.DoesNotContain("\"code\":", printed, StringComparison.Ordinal); // An error of the API.
        string[] outputs = [.. BlocksOf(tour, language: "text")];
        Assert.Equal(3, outputs.Length);
        Assert.StartsWith(outputs[0].Replace("\n", ""), printed, StringComparison.Ordinal); // Neither response ends its line.
        MatchCollection ranges = Range().Matches(outputs[1]);
        Assert.NotEmpty(ranges);
        Assert.All(ranges, range => Assert.Contains(range.Value, printed, StringComparison.Ordinal));
        Assert.EndsWith(outputs[2].TrimEnd(), printed, StringComparison.Ordinal);
        await WaitForStatusAsync(Endpoints().Match(commands).Value, outputs[1]);
        Posix.Signal(playground.Id, Posix.Interrupt);
        await playground.WaitForExitAsync(limit.Token);
        Assert.Equal(0, playground.ExitCode);
    }

    /// <summary>If the test failed halfway, its nodes are still there.</summary>
    public void Dispose()
    {
        foreach (string file in Directory.GetFiles(_directory, "node.pid", SearchOption.AllDirectories))
            Kill(int.Parse(File.ReadAllText(file), CultureInfo.InvariantCulture));
        _processes.Dispose();
        Directory.Delete(_directory, recursive: true);
    }

    /// <summary>The tour's own status follows the split at once, when leaders may still move and followers lag.</summary>
    private static Task WaitForStatusAsync(string endpoints, string shown)
    {
        string[] parts = DocumentExamples.WithoutFigures(shown).Split("…\n", StringSplitOptions.RemoveEmptyEntries);
        string status = "";
        return Wait.UntilAsync(
            "the status looks as in the README",
            async () =>
            {
                status = (await Shardctl.RunAsync("status", "--endpoints", endpoints)).Out;
                return parts.All(part => DocumentExamples.WithoutFigures(status).Contains(part, StringComparison.Ordinal));
            },
            () => status
        );
    }

    private static IEnumerable<string> BlocksOf(string text, string language) =>
        Block().Matches(text).Where(block => block.Groups[1].Value == language).Select(block => block.Groups[2].Value);

    private void Kill(int id)
    {
        if (new FileInfo($"/proc/{id}/cwd").LinkTarget != _directory)
            return; // It has ended; the number may be another process's by now.
        using Process left = Process.GetProcessById(id);
        left.Kill();
        left.WaitForExit();
    }

    private Process Start(string program, params string[] arguments) =>
        _processes.Start(new ProcessStartInfo(program, arguments) { WorkingDirectory = _directory, RedirectStandardOutput = true });

    [GeneratedRegex("^```([a-z]*)\n(.*?)^```$", RegexOptions.Multiline | RegexOptions.Singleline)]
    private static partial Regex Block();

    [GeneratedRegex("(?<=SHARDCTL_ENDPOINTS=).+")]
    private static partial Regex Endpoints();

    [GeneratedRegex("[0-9a-f]{4}-[0-9a-f]{4}")]
    private static partial Regex Range();

    /// <summary>Those that the nodes of a playground have: 2379, 2380 and so on.</summary>
    [GeneratedRegex(@"\b(2379|2380|2389|2390|2399|2400)\b")]
    private static partial Regex Port();
}
