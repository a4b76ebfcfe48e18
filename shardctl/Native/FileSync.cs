using System.ComponentModel;
using System.Runtime.InteropServices;
using Microsoft.Win32.SafeHandles;

namespace RaftKv.Shardctl.Native;

/// <summary>fdatasync through libc, because the runtime's own sync swallows errors of the disk.</summary>
internal static partial class FileSync
{
    /// <summary>Throws <see cref="IOException"/> if the file's bytes may not be durable.</summary>
    public static void Run(FileStream file)
    {
        file.Flush(flushToDisk: !OperatingSystem.IsLinux());
        if (OperatingSystem.IsLinux() && SyncData(file.SafeFileHandle) != 0)
            throw new IOException($"fdatasync: {new Win32Exception(Marshal.GetLastPInvokeError()).Message}");
    }

    [LibraryImport("libc", EntryPoint = "fdatasync", SetLastError = true)]
    private static partial int SyncData(SafeFileHandle file);
}
