using System.Runtime.InteropServices;
using Microsoft.Win32.SafeHandles;

namespace RaftKv.Storage.Native;

internal static partial class PageCache
{
    private const int IoError = 5;

    /// <summary>
    /// Reads a file into the page cache without copying it. Throws <see cref="IOException"/> if the disk cannot read it. A file system that
    /// lacks the call leaves the file uncached.
    /// </summary>
    public static void Load(string path)
    {
        using SafeFileHandle file = File.OpenHandle(path);
        using SafeFileHandle sink = File.OpenHandle("/dev/null", FileMode.Open, FileAccess.Write, FileShare.ReadWrite);
        nint sent;
        do sent = SendFile(sink, file, offset: 0, int.MaxValue);
        while (sent > 0);
        if (sent < 0 && Marshal.GetLastPInvokeError() == IoError) throw new IOException($"{path}: {Marshal.GetLastPInvokeErrorMessage()}");
    }

    [LibraryImport("libc", EntryPoint = "sendfile", SetLastError = true)]
    private static partial nint SendFile(SafeFileHandle to, SafeFileHandle from, nint offset, nuint count);
}
