using System.Runtime.InteropServices;

namespace RaftKv.CommandLine.Native;

/// <summary>Calls kill of libc, because the runtime can send only SIGKILL.</summary>
public static partial class Signals
{
    internal const int Stop = 19;

    private const int Killed = 9;
    private const int BrokenPipe = 13;
    private const int Terminate = 15;
    private const int Continue = 18;

    /// <summary>Ends a process at once. Nothing happens if it has gone.</summary>
    public static void SendKill(int processId) => _ = Kill(processId, Killed);

    /// <summary>Asks a process to stop. Nothing happens if it has gone.</summary>
    public static void SendTerminate(int processId) => _ = Kill(processId, Terminate);

    /// <summary>Holds a process until <see cref="SendContinue"/>. Nothing happens if it has gone.</summary>
    public static void SendStop(int processId) => _ = Kill(processId, Stop);

    /// <inheritdoc cref="SendStop"/>
    public static void SendContinue(int processId) => _ = Kill(processId, Continue);

    /// <summary>Sends a signal by its number. Nothing happens if the process has gone.</summary>
    public static void Send(int processId, int signal) => _ = Kill(processId, signal);

    /// <summary>
    /// The runtime ignores SIGPIPE, and children inherit that: <c>yes | head</c> in a script would fail with an error. A handler is not
    /// inherited, so this installs one that does nothing.
    /// </summary>
    public static void LetChildrenEndAtBrokenPipes() =>
        _ = Handle(BrokenPipe, NativeLibrary.GetExport(NativeLibrary.GetMainProgramHandle(), "getpid"));

    [LibraryImport("libc", EntryPoint = "signal")]
    private static partial nint Handle(int signal, nint handler);

    [LibraryImport("libc", EntryPoint = "kill")]
    private static partial int Kill(int processId, int signal);
}
