using System.Runtime.InteropServices;
using Microsoft.Win32.SafeHandles;

namespace RaftKv.CommandLine.Native;

/// <summary>Syncs through libc, because the framework hides a failed sync and opens no directory. On Windows it does nothing.</summary>
public static partial class Durable
{
    private const int ReadOnly = 0;
    private const int Interrupted = 4;

    /// <summary>Of a file its content, and of a directory its names. Throws <see cref="IOException"/>.</summary>
    public static void Sync(string path)
    {
        if (OperatingSystem.IsWindows()) return;
        int descriptor = Open(path, ReadOnly);
        if (descriptor < 0) throw Failure();
        using SafeFileHandle closes = new(descriptor, ownsHandle: true);
        while (SyncFile(descriptor) != 0)
            if (Marshal.GetLastPInvokeError() != Interrupted) throw Failure();

        IOException Failure() => new($"{path}: fsync failed: {Marshal.GetLastPInvokeErrorMessage()}");
    }

    /// <summary>Makes the name of a new or renamed file or directory durable. Throws <see cref="IOException"/>.</summary>
    public static void SyncNameOf(string path) => Sync(Path.GetFullPath(Path.Combine(path, "..")));

    [LibraryImport("libc", EntryPoint = "open", SetLastError = true, StringMarshalling = StringMarshalling.Utf8)]
    private static partial int Open(string path, int flags);

    [LibraryImport("libc", EntryPoint = "fsync", SetLastError = true)]
    private static partial int SyncFile(int descriptor);
}
