using System.Diagnostics;
using System.Globalization;

namespace RaftKv.Shardctl.Tests.Comparisons;

/// <summary>Runs a comparison as a user does, with the real programs. It must end everything it started, and delete its data.</summary>
public sealed class ComparisonTests : IDisposable
{
    private static readonly TimeSpan Patience = TimeSpan.FromSeconds(90);
    private static readonly string Program = Path.Combine(AppContext.BaseDirectory, "raftkv-compare");
    private readonly string _directory = Directory.CreateTempSubdirectory("comparison-").FullName;
    private readonly StartedProcesses _processes = new();

    public void Dispose()
    {
        _processes.Dispose();
        Directory.Delete(_directory, recursive: true);
    }

    [Fact]
    [Trait("Stage", "long")]
    public async Task Ctrl_C_ends_every_server_and_deletes_its_data()
    {
        Process comparison = Start("grpc-puts", "--peer", "none", "--seconds", "600");
        await LineAsync(comparison, "round 1 of");
        int[] servers =
        [
            .. Directory
                .GetFiles(_directory, "node.pid", SearchOption.AllDirectories)
                .Select(file => int.Parse(File.ReadAllText(file), CultureInfo.InvariantCulture)),
        ];
        Assert.Equal(3, servers.Length);
        Posix.Signal(comparison.Id, Posix.Interrupt);
        await LineAsync(comparison, "stopped; what was started has been ended");
        Assert.Equal(ExitCode.Error, await EndAsync(comparison));
        Assert.All(servers, id => Assert.False(Directory.Exists($"/proc/{id}"), $"process {id} is left"));
        Assert.Empty(Directory.GetFileSystemEntries(_directory));
    }

    [Fact, Trait("Stage", "long")]
    public async Task It_measures_clusters_of_its_own_and_shows_every_figure()
    {
        Process comparison = Start(
            "grpc-puts",
            "--peer",
            "none",
            "--clients",
            "4",
            "--rounds",
            "1",
            "--seconds",
            "1",
            "--first-warm-up",
            "0"
        );
        Task<string> output = comparison.StandardOutput.ReadToEndAsync();
        await LineAsync(comparison, "round 1 of 1");
        Assert.Equal(ExitCode.Ok, await EndAsync(comparison));
        string shown = await output;
        TestContext.Current.TestOutputHelper!.WriteLine(shown); // A failed assertion shows only its beginning.
        Assert.Contains("grpc-puts: puts over gRPC", shown, StringComparison.Ordinal);
        Assert.Matches(@"4 clients, a connection each +raftkv( +\d[\d.]*){9}\n", shown);
        Assert.Empty(Directory.GetFileSystemEntries(_directory));
    }

    [Fact, Trait("Stage", "long")]
    public async Task A_bench_of_recovery_reads_the_restored_keys_after_two_nodes_are_lost()
    {
        Process comparison = Start("recovery", "--scale", "0.001", "--rounds", "1");
        Task<string> output = comparison.StandardOutput.ReadToEndAsync();
        await LineAsync(comparison, "round 1 of 1");
        Assert.Equal(ExitCode.Ok, await EndAsync(comparison));
        string shown = await output;
        Assert.Contains("1000 keys with JSON of 256 bytes", shown, StringComparison.Ordinal);
        Assert.Matches(@"to the first write, s +raftkv +\d", shown);
        Assert.Empty(Directory.GetFileSystemEntries(_directory));
    }

    [Fact, Trait("Stage", "long")]
    public async Task A_bench_of_imports_shows_the_rates_of_import_and_restore()
    {
        Process comparison = Start("import", "--scale", "0.001", "--rounds", "1", "--peer", "none");
        Task<string> output = comparison.StandardOutput.ReadToEndAsync();
        Assert.Equal(ExitCode.Ok, await EndAsync(comparison));
        string shown = await output;
        Assert.Matches(@"keys per second +raftkv +\d", shown);
        Assert.Matches(@"'restore apply' +raftkv +\d", shown);
        Assert.Empty(Directory.GetFileSystemEntries(_directory));
    }

    [Fact, Trait("Stage", "long")]
    public async Task A_bench_of_backups_under_load_shows_the_lag_and_the_first_base()
    {
        Process comparison = Start("backup-load", "--scale", "0.001", "--rounds", "1", "--seconds", "1", "--first-warm-up", "1");
        Task<string> output = comparison.StandardOutput.ReadToEndAsync();
        await LineAsync(comparison, "beside 'backup run'");
        Assert.Equal(ExitCode.Ok, await EndAsync(comparison));
        string shown = await output;
        Assert.Matches(@"the most that 'backup run' was behind, s +raftkv +\d", shown);
        Assert.Matches(@"first base of 'backup run', s +raftkv +\d", shown);
        Assert.Empty(Directory.GetFileSystemEntries(_directory));
    }

    [Fact, Trait("Stage", "long")]
    public async Task A_later_run_grows_a_large_store_and_finds_every_key()
    {
        Prerequisites.Program("gcc", "gcc");
        string store = Path.Combine(_directory, "store");
        Process first = Start("large", "--large-store", store, "--large-phases", "fill", "--large-mib", "100");
        Assert.Equal(ExitCode.Ok, await EndAsync(first));
        Process second = Start("large", "--large-store", store, "--large-phases", "fill,count", "--large-mib", "101");
        Task<string> output = second.StandardOutput.ReadToEndAsync();
        await LineAsync(second, "from 100 to 101 MiB");
        Assert.Equal(ExitCode.Ok, await EndAsync(second));
        Assert.Matches(@"first page: s +raftkv +\d", await output);
        Assert.Equal(store, Assert.Single(Directory.GetFileSystemEntries(_directory)));
    }

    [Fact, Trait("Stage", "long")]
    public async Task The_client_bench_compares_three_client_libraries()
    {
        Process comparison = Start(
            "client",
            "--rounds",
            "1",
            "--seconds",
            "0.2",
            "--warm-up",
            "0",
            "--first-warm-up",
            "0",
            "--clients",
            "4"
        );
        Task<string> output = comparison.StandardOutput.ReadToEndAsync();
        await LineAsync(comparison, "round 1 of 1");
        Assert.Equal(ExitCode.Ok, await EndAsync(comparison));
        string shown = await output;
        Assert.Matches(@"puts, 4 callers: ops/s +RaftKv\.Client 1\.2\.0 +\d", shown);
        Assert.Matches(@"gets, 4 callers +dotnet-etcd \S+ +\d", shown);
        Assert.Empty(Directory.GetFileSystemEntries(_directory));
    }

    /// <summary>
    /// Started through env, because a test program in the background of a script ignores SIGINT, and its children inherit that.
    /// </summary>
    private Process Start(params string[] arguments) =>
        _processes.Start(
            new ProcessStartInfo("env", ["--default-signal=INT", Program, "run", "--dir", _directory, .. arguments])
            {
                RedirectStandardOutput = true,
                RedirectStandardError = true,
            }
        );

    /// <summary>Waits until the comparison reports this progress.</summary>
    private static async Task LineAsync(Process process, string text)
    {
        using CancellationTokenSource limit = new(Patience);
        List<string> heard = [];
        while (await process.StandardError.ReadLineAsync(limit.Token) is { } line)
        {
            heard.Add(line);
            if (line.Contains(text, StringComparison.Ordinal))
                return;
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
