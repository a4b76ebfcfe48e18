using System.Runtime.InteropServices;
using RaftKv.Testing.Processes;

namespace RaftKv.TestSupport.Nodes;

/// <summary>Signals for processes that this test program has started.</summary>
public static partial class Posix
{
    public const int Interrupt = 2;
    public const int Kill = 9;
    public const int Terminate = 15;
    public const int Continue = Signals.Continue;
    public const int Stop = Signals.Stop;

    public static void Signal(int process, int signal) => Signals.Send(process, signal);

    /// <summary>Makes a file whose opening waits until somebody opens its other end.</summary>
    public static void MakePipe(string path) => Assert.Equal(0, MakePipe(path, 0x180)); // 0600

    [LibraryImport("libc", EntryPoint = "mkfifo", StringMarshalling = StringMarshalling.Utf8)]
    private static partial int MakePipe(string path, int mode);
}
