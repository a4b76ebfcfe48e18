using System.Diagnostics;

namespace RaftKv.Shardctl.Tests;

/// <summary>The processes that a test has started. Dispose it before you delete a directory in which they write.</summary>
/// <remarks>
/// Disposal kills them with their descendants, but can wait only for the processes themselves. So a test that passes must itself stop
/// a program whose children write files.
/// </remarks>
internal sealed class StartedProcesses : IDisposable
{
    private readonly List<Process> _processes = [];

    public Process Start(ProcessStartInfo start)
    {
        Process process = Process.Start(start)!;
        _processes.Add(process);
        return process;
    }

    public void Dispose()
    {
        foreach (Process process in _processes)
        {
            process.Kill(entireProcessTree: true);
            process.WaitForExit();
            process.Dispose();
        }
    }
}
