using System.Runtime.InteropServices;
using Microsoft.Win32.SafeHandles;
using RaftKv.Node.Native;
using RaftKv.Node.Options;

namespace RaftKv.Node.Host;

/// <summary>Recognizes an encrypted directory without its key. Its files seem to be missing, and .NET has no name for its error.</summary>
internal static class Fscrypt
{
    private const int NoKey = 126; // ENOKEY

    /// <summary>O_RDWR | O_CLOEXEC | O_TMPFILE. The last includes O_DIRECTORY, which differs between x64 and arm64.</summary>
    private static int UnnamedFile =>
        2 | 0x80000 | 0x400000 | (RuntimeInformation.ProcessArchitecture == Architecture.Arm64 ? 0x4000 : 0x10000);

    public static void RefuseIfLocked(string dataDirectory)
    {
        if (IsLocked(dataDirectory))
            throw new OptionException($"--data-dir {dataDirectory} is encrypted, and must be unlocked: Required key not available");
    }

    /// <summary>Creates an unnamed file, which leaves no trace. That needs the key even if the kernel caches the directory.</summary>
    private static bool IsLocked(string directory)
    {
        if (!Directory.Exists(directory)) return Path.GetDirectoryName(directory) is { } parent && IsLocked(parent);
        int descriptor = Libc.Open(directory, UnnamedFile, mode: 0);
        if (descriptor < 0) return Marshal.GetLastPInvokeError() == NoKey;
        new SafeFileHandle(descriptor, ownsHandle: true).Dispose();
        return false;
    }
}
