using System.Diagnostics;
using RaftKv.CommandLine.Native;

namespace RaftKv.Shardctl.Playground;

/// <summary>A node's process that this program has started. Only such a process may it end.</summary>
internal sealed class StartedNode : IDisposable
{
    private const int SignalBase = 128;
    private readonly Process _process;
    private readonly long _logLengthBefore;

    private StartedNode(PlaygroundNode node, Process process, long logLengthBefore)
    {
        Node = node;
        _process = process;
        _logLengthBefore = logLengthBefore;
        ProcessId = process.Id;
        Exited = process.WaitForExitAsync();
    }

    public PlaygroundNode Node { get; }

    public int ProcessId { get; }

    public Task Exited { get; }

    /// <summary>After the exit. It is 128 + the signal's number if the process was killed.</summary>
    public int ExitCode => _process.ExitCode;

    /// <summary>The last complaint of the program; null if there was none.</summary>
    public string? Complaint => NodeLog.LastComplaint(Node.LogFile, _logLengthBefore);

    /// <summary>Whether it has ended, or has not started, because it is no member any more.</summary>
    public bool WasRemoved => Complaint?.Contains($"node {Node.Name} was removed from its cluster", StringComparison.Ordinal) == true;

    public static StartedNode Start(NodeProgram program, PlaygroundNode node)
    {
        long logLengthBefore = NodeLog.LengthOf(node.LogFile);
        return new StartedNode(node, program.Start(node), logLengthBefore);
    }

    /// <summary>How it ended, in a few words. Call it after the exit.</summary>
    public string HowItEnded() => ExitCode switch
    {
        SignalBase + 9 => "killed (SIGKILL)",
        SignalBase + 6 => "aborted (SIGABRT)",
        SignalBase + 15 => "killed (SIGTERM)",
        > SignalBase => $"killed by signal {ExitCode - SignalBase}",
        0 => "stopped in good order",
        _ => Complaint is { } complaint ? $"exit code {ExitCode}: {complaint}" : $"exit code {ExitCode}, see {Node.LogFile}",
    };

    /// <summary>Asks it to hand over, flush and stop. It may take a while.</summary>
    public void Stop()
    {
        if (!Exited.IsCompleted) Signals.SendTerminate(ProcessId);
    }

    public void Kill()
    {
        if (!Exited.IsCompleted) _process.Kill();
    }

    public void Dispose() => _process.Dispose();
}
