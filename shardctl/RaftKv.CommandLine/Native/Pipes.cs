using System.Runtime.InteropServices;

namespace RaftKv.CommandLine.Native;

/// <summary>Asks the kernel about pipes. The runtime keeps it to itself when a pipe's reader has gone, and drops what is written.</summary>
internal static partial class Pipes
{
    private const int StandardOutput = 1;
    private const short Error = 8;

    /// <summary>Standard output is a pipe that nobody reads any more, as in <c>… | head</c>. Always false except on Linux.</summary>
    public static bool IsOutputAbandoned()
    {
        PollDescriptor output = new() { Descriptor = StandardOutput };
        return OperatingSystem.IsLinux() && Poll(ref output, 1, 0) > 0 && (output.Happened & Error) != 0;
    }

    [LibraryImport("libc", EntryPoint = "poll")]
    private static partial int Poll(ref PollDescriptor descriptors, nuint count, int timeoutMillis);

    /// <summary>struct pollfd of poll(2).</summary>
    [StructLayout(LayoutKind.Sequential)]
    private struct PollDescriptor
    {
        public int Descriptor;
        public short Wanted;
        public short Happened;
    }
}
