using System.Diagnostics;

namespace RaftKv.Simulator.Tests;

/// <summary>One seed, one run: without that a failure could not be replayed.</summary>
public sealed class DeterminismTests
{
    private const int Seconds = 20;

    [Theory]
    [Trait("Stage", "long")]
    [InlineData(nameof(SimTheme.Plain), "leads")]
    [InlineData(nameof(SimTheme.Members), "leads")]
    [InlineData(nameof(SimTheme.Snapshots), "leads")]
    [InlineData(nameof(SimTheme.Etcd), "answer to EtcdTxn")]
    [InlineData(nameof(SimTheme.Coordinators), " plans: ")]
    public void Same_seed_gives_a_byte_identical_trace_in_one_process(string theme, string expected)
    {
        string first = TraceOf(1952, Enum.Parse<SimTheme>(theme));
        Assert.Contains(expected, first, StringComparison.Ordinal);
        Assert.Equal(first, TraceOf(1952, Enum.Parse<SimTheme>(theme)));
    }

    [Fact]
    public void Same_seed_gives_a_byte_identical_trace_in_a_fresh_process() => CompareWithFreshProcess(seed: 8);

    [Fact, Trait("Stage", "long")]
    public void A_second_seed_gives_a_byte_identical_trace_in_a_fresh_process_too() => CompareWithFreshProcess(seed: 1952);

    [Fact]
    public void Another_seed_gives_another_run() =>
        Assert.NotEqual(Runs.TryRun(8, Seconds, null).Result!.Fingerprint, Runs.TryRun(9, Seconds, null).Result!.Fingerprint);

    [Fact]
    public void A_trace_changes_nothing()
    {
        ulong traced = Runs.TryRun(11, Seconds, TextWriter.Null).Result!.Fingerprint;
        Assert.Equal(traced, Runs.TryRun(11, Seconds, null).Result!.Fingerprint);
    }

    private static void CompareWithFreshProcess(ulong seed)
    {
        string program = Path.Combine(AppContext.BaseDirectory, "RaftKv.Simulator.dll");
        using Process process = Process.Start(
            new ProcessStartInfo("dotnet", [program, "replay", "--seed", $"{seed}", "--seconds", $"{Seconds}"])
            {
                RedirectStandardOutput = true,
                Environment = { ["DOTNET_TieredPGO"] = "0" },
            }
        )!;
        string output = process.StandardOutput.ReadToEnd();
        process.WaitForExit();
        Assert.Equal(0, process.ExitCode);
        string trace = TraceOf(seed);
        Assert.Equal(trace, output[..trace.Length]);
        Assert.StartsWith($"seed {seed}: ", output[trace.Length..], StringComparison.Ordinal);
    }

    private static string TraceOf(ulong seed, SimTheme? theme = null)
    {
        using StringWriter trace = new();
        (_, Exception? failure) = Runs.TryRun(seed, Seconds, trace, theme);
        Assert.Null(failure);
        return trace.ToString();
    }
}
