using System.Diagnostics;
using System.Runtime.CompilerServices;
using RaftKv.Testing;

namespace RaftKv.Shardctl.Tests.Clients;

/// <summary>Each test runs itself in a second test host, which starts a cluster, pauses a node, and is then killed.</summary>
public sealed class KilledHostTests
{
    /// <summary>This variable is set only in the second host. It names the file in which that host lists its nodes' processes.</summary>
    private const string ReportVariable = "KILLED_HOST_REPORT";

    [Fact]
    public Task A_killed_host_leaves_no_process_or_file() => RunAsync(nodes: 1, host => host.Kill());

    [Fact, Trait("Stage", "long")]
    public Task A_host_that_is_killed_with_its_children_leaves_no_file() => RunAsync(nodes: 2, host => host.Kill(entireProcessTree: true));

    [Fact, Trait("Stage", "long")]
    public Task A_host_that_is_killed_with_its_process_group_leaves_no_file() =>
        RunAsync(nodes: 2, host => Posix.Signal(-host.Id, Posix.Kill));

    private static async Task RunAsync(int nodes, Action<Process> kill, [CallerMemberName] string test = "")
    {
        if (Environment.GetEnvironmentVariable(ReportVariable) is { } file)
        {
            await HostAsync(nodes, file);
            return;
        }

        DirectoryInfo folder = Directory.CreateTempSubdirectory("raftkv-host-"), temporary = folder.CreateSubdirectory("temporary");
        string report = Path.Combine(folder.FullName, "report"), program = Path.Combine(AppContext.BaseDirectory, "shardctl.Tests");
        using Process host = Process.Start(new ProcessStartInfo("setsid", [program, "-method", $"{typeof(KilledHostTests)}.{test}"])
        {
            RedirectStandardInput = true,
            RedirectStandardOutput = true,
            Environment = { [ReportVariable] = report, ["TMPDIR"] = temporary.FullName, ["DOTNET_EnableDiagnostics"] = "0" },
        })!;
        try
        {
            await Wait.UntilAsync("the host has paused a node", () => Task.FromResult(File.Exists(report) || host.HasExited));
            if (host.HasExited) Assert.Fail(await host.StandardOutput.ReadToEndAsync());
            string[] processes = await File.ReadAllLinesAsync(report);
            Assert.Equal(nodes, processes.Count(process => Mentions($"/proc/{process}", temporary)));
            Assert.NotEmpty(temporary.GetFiles("node.pid", SearchOption.AllDirectories));

            kill(host);

            await Wait.UntilAsync("the nodes and the guardian have ended", () =>
                Task.FromResult(!Directory.GetDirectories("/proc").Any(process => Mentions(process, temporary))));
            Assert.Empty(temporary.GetFileSystemInfos());
        }
        finally
        {
            host.Kill(entireProcessTree: true);
            folder.Delete(recursive: true);
        }
    }

    private static async Task HostAsync(int nodes, string report)
    {
        await using RaftKvTestCluster cluster = await ClientCluster.StartAsync(nodes);
        await cluster.Nodes[0].PauseAsync();
        await File.WriteAllLinesAsync(report + ".new", cluster.Nodes.Select(node => $"{node.Process.Process!.Id}"));
        File.Move(report + ".new", report);
        await Console.OpenStandardInput().CopyToAsync(Stream.Null); // The input ends only if the first host dies.
    }

    /// <summary>Tells whether a living process has the folder among its arguments. A zombie has no arguments.</summary>
    private static bool Mentions(string process, DirectoryInfo folder)
    {
        try
        {
            return File.ReadAllText($"{process}/cmdline").Contains(folder.FullName, StringComparison.Ordinal);
        }
        catch (Exception exception) when (exception is IOException or UnauthorizedAccessException)
        {
            return false;
        }
    }
}
