using System.Runtime.InteropServices;
using System.Text;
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

    /// <summary>Replaces a file as a whole by ASCII text and a line end. Only its owner may read a secret.</summary>
    public static void WriteText(string path, string text, bool isSecret = false)
    {
        FileStreamOptions options = new() { Mode = FileMode.CreateNew, Access = FileAccess.Write };
        if (isSecret && !OperatingSystem.IsWindows()) options.UnixCreateMode = UnixFileMode.UserRead | UnixFileMode.UserWrite;
        File.Delete(path + ".new");
        using (FileStream file = new(path + ".new", options))
        {
            file.Write(Encoding.ASCII.GetBytes(text + "\n"));
            file.Flush(flushToDisk: !OperatingSystem.IsLinux());
        }

        Sync(path + ".new");
        File.Move(path + ".new", path, overwrite: true);
        SyncNameOf(path);
    }

    [LibraryImport("libc", EntryPoint = "open", SetLastError = true, StringMarshalling = StringMarshalling.Utf8)]
    private static partial int Open(string path, int flags);

    [LibraryImport("libc", EntryPoint = "fsync", SetLastError = true)]
    private static partial int SyncFile(int descriptor);
}
