using System.ComponentModel;
using System.Runtime.InteropServices;

namespace RaftKv.Testing.Processes;

/// <summary>Sends signals to processes that this program has started. shardctl uses this file too.</summary>
internal static partial class Signals
{
    public const int Kill = 9;
    public const int Continue = 18;
    public const int Stop = 19;

    public static void Send(int process, int signal)
    {
        if (SendSignal(process, signal) != 0) throw new Win32Exception();
    }

    /// <summary>Tells whether SIGSTOP has taken effect. On a busy machine, threads keep running for a while after the signal.</summary>
    public static bool IsStopped(int process) => Directory.GetDirectories($"/proc/{process}/task").All(IsThreadStopped);

    private static bool IsThreadStopped(string thread)
    {
        try
        {
            return File.ReadAllText($"{thread}/stat").Contains(") T ", StringComparison.OrdinalIgnoreCase);
        }
        catch (IOException)
        {
            return true; // The thread has ended.
        }
    }

    [LibraryImport("libc", EntryPoint = "kill", SetLastError = true)]
    private static partial int SendSignal(int process, int signal);
}
