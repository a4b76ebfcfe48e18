using System.Diagnostics;
using System.Globalization;

namespace RaftKv.Shardctl.Tests.Bench;

/// <summary>Runs a comparison as a user does, with the real programs. It must end everything it started, and delete its data.</summary>
public sealed class ComparisonTests : IDisposable
{
    private static readonly TimeSpan Patience = TimeSpan.FromSeconds(90);
    private readonly string _directory = Directory.CreateTempSubdirectory("comparison-").FullName;

    public void Dispose() => Directory.Delete(_directory, recursive: true);

    [Fact]
    [Trait("Stage", "long")]
    public async Task Ctrl_C_ends_every_server_and_deletes_its_data()
    {
        using Process comparison = Start("allocations", "--allocation-seconds", "600");
        try
        {
            await LineAsync(comparison, "one shard: counting");
            int[] servers = [.. Directory.GetFiles(_directory, "node.pid", SearchOption.AllDirectories).Select(file => int.Parse(File.ReadAllText(file), CultureInfo.InvariantCulture))];
            Assert.Equal(3, servers.Length);
            Posix.Signal(comparison.Id, Posix.Interrupt);
            await LineAsync(comparison, "stopped; what was started has been ended");
            Assert.Equal(ExitCode.Error, await EndAsync(comparison));
            Assert.All(servers, id => Assert.False(Directory.Exists($"/proc/{id}"), $"process {id} is left"));
            Assert.Empty(Directory.GetFileSystemEntries(_directory));
        }
        finally
        {
            if (!comparison.HasExited) comparison.Kill(entireProcessTree: true);
        }
    }

    [Fact, Trait("Stage", "long")]
    public async Task It_measures_clusters_of_its_own_and_shows_every_figure()
    {
        using Process comparison = Start("allocations", "--allocation-seconds", "1", "--warm-up", "0.1");
        Task<string> output = comparison.StandardOutput.ReadToEndAsync();
        await LineAsync(comparison, "one shard beside 63 idle ones: counting");
        Assert.Equal(ExitCode.Ok, await EndAsync(comparison));
        string shown = await output;
        Assert.Contains("allocations: allocated per put", shown, StringComparison.Ordinal);
        Assert.Matches(@"one shard( +\d[\d.]*){4}\n", shown);
        Assert.Matches(@"one shard beside 63 idle ones( +\d[\d.]*){4}\n", shown);
        Assert.Matches(@"(reached|missed): bytes on the leader: \d[\d.]*, goal ≤ 2048", shown);
        Assert.Empty(Directory.GetFileSystemEntries(_directory));
    }

    [Fact, Trait("Stage", "long")]
    public async Task A_bench_of_backups_restores_what_it_has_saved_and_shows_time_and_memory()
    {
        using Process comparison = Start("backup-keys", "--scale", "0.001", "--rounds", "2");
        Task<string> output = comparison.StandardOutput.ReadToEndAsync();
        await LineAsync(comparison, "round 2 of 2");
        Assert.Equal(ExitCode.Ok, await EndAsync(comparison));
        string shown = await output;
        Assert.Contains("backup-keys: 2000 keys with JSON of 100 bytes", shown, StringComparison.Ordinal);
        Assert.Matches(@"(reached|missed): restore, s: \d[\d.]*, goal ≤ 30", shown);
        Assert.Matches(@"reached: save, peak MiB: [1-9][\d.]*, goal ≤ 512", shown);
        Assert.Empty(Directory.GetFileSystemEntries(_directory));
    }

    [Fact, Trait("Stage", "long")]
    public async Task A_bench_of_backups_under_load_shows_the_lag_and_the_first_base()
    {
        using Process comparison = Start("backup-load", "--scale", "0.001", "--rounds", "1", "--seconds", "1", "--first-warm-up", "1");
        Task<string> output = comparison.StandardOutput.ReadToEndAsync();
        await LineAsync(comparison, "beside 'backup run'");
        Assert.Equal(ExitCode.Ok, await EndAsync(comparison));
        string shown = await output;
        Assert.Matches(@"(reached|missed): the most that 'backup run' was behind, s: \d", shown);
        Assert.Matches(@"first base of 'backup run', s +raftkv +\d", shown);
        Assert.Empty(Directory.GetFileSystemEntries(_directory));
    }

    [Fact, Trait("Stage", "long")]
    public async Task A_later_run_grows_a_large_store_and_finds_every_key()
    {
        Prerequisites.Program("gcc", "gcc");
        string store = Path.Combine(_directory, "store");
        using Process first = Start("large", "--large-store", store, "--large-phases", "fill", "--large-mib", "100");
        Assert.Equal(ExitCode.Ok, await EndAsync(first));
        using Process second = Start("large", "--large-store", store, "--large-phases", "fill,count", "--large-mib", "101");
        Task<string> output = second.StandardOutput.ReadToEndAsync();
        await LineAsync(second, "from 100 to 101 MiB");
        Assert.Equal(ExitCode.Ok, await EndAsync(second));
        Assert.Contains("reached: error of the count after a restart", await output, StringComparison.Ordinal);
        Assert.Equal(store, Assert.Single(Directory.GetFileSystemEntries(_directory)));
    }

    /// <summary>As in make bench, the ordinary shardctl finds the programs of shardctl/Bench/ClientLoad/build.sh beside it.</summary>
    [Fact, Trait("Stage", "long")]
    public async Task The_client_bench_compares_three_client_libraries()
    {
        using Process comparison = Start(ShardctlUnderTest.Built, [
            "client", "--rounds", "1", "--seconds", "0.2", "--warm-up", "0", "--first-warm-up", "0", "--clients", "4"]);
        Task<string> output = comparison.StandardOutput.ReadToEndAsync();
        await LineAsync(comparison, "round 1 of 1");
        Assert.Equal(ExitCode.Ok, await EndAsync(comparison));
        string shown = await output;
        Assert.Matches(@"puts, 4 callers: ops/s to RaftKv\.Client 1\.2\.0: \d[\d.]*, goal ≥ 1", shown);
        Assert.Matches(@"gets, 4 callers: ops/s to dotnet-etcd .*: \d[\d.]*, goal ≥ 2", shown);
        Assert.Empty(Directory.GetFileSystemEntries(_directory));
    }

    private Process Start(params string[] arguments) => Start(ShardctlUnderTest.Program, arguments);

    /// <summary>
    /// Started through env, because a test program in the background of a script ignores SIGINT, and its children inherit that.
    /// </summary>
    private Process Start(string program, string[] arguments) => Process.Start(new ProcessStartInfo(
        "env", ["--default-signal=INT", program, "bench", "compare", "--dir", _directory, .. arguments])
    {
        RedirectStandardOutput = true,
        RedirectStandardError = true,
    })!;

    /// <summary>Waits until the comparison reports this progress.</summary>
    private static async Task LineAsync(Process process, string text)
    {
        using CancellationTokenSource limit = new(Patience);
        List<string> heard = [];
        while (await process.StandardError.ReadLineAsync(limit.Token) is { } line)
        {
            heard.Add(line);
            if (line.Contains(text, StringComparison.Ordinal)) return;
        }

        Assert.Fail($"it ended without '{text}', having said:\n{string.Join('\n', heard)}");
    }

    private static async Task<int> EndAsync(Process process)
    {
        using CancellationTokenSource limit = new(Patience);
        await process.WaitForExitAsync(limit.Token);
        return process.ExitCode;
    }
}
