using System.Runtime.InteropServices;

namespace RaftKv.Testing.Processes;

/// <summary>The command that runs a node, and the RocksDB library that it must load, if that is not beside the program.</summary>
internal sealed record NodeProgram(string[] Command, string? RocksDb)
{
    /// <summary>Returns the program that the caller has named, or else the package's node for this machine.</summary>
    public static NodeProgram Find(string? named) =>
        Find(named, OperatingSystem.IsLinux(), RuntimeInformation.ProcessArchitecture, AppContext.BaseDirectory);

    public static NodeProgram Find(string? named, bool isLinux, Architecture architecture, string outputDirectory)
    {
        if (!isLinux) throw Unsupported($"RaftKv nodes run only on Linux, and this system is {RuntimeInformation.OSDescription}.");
        if (named is not null) return new NodeProgram([named], RocksDb: null);

        // The node is run through glibc's loader, which needs no executable bit. A package does not keep that bit, and setting it or
        // making a copy would need a writable folder, and coordination between test programs.
        (string platform, string loader) = architecture switch
        {
            Architecture.X64 => ("linux-x64", "/lib64/ld-linux-x86-64.so.2"),
            Architecture.Arm64 => ("linux-arm64", "/lib/ld-linux-aarch64.so.1"),
            _ => throw Unsupported($"RaftKv nodes run only on x64 and Arm64 processors, and this one is {architecture}."),
        };

        // A build for one runtime identifier puts native files directly into the output directory.
        string[] places = [Path.Combine(outputDirectory, "runtimes", platform, "native"), outputDirectory];
        if (!File.Exists(loader)) throw Unsupported($"RaftKv nodes need glibc 2.34 or later, and this system has no {loader}.");
        string place = Array.Find(places, place => File.Exists(Path.Combine(place, "raftkv-node"))) ?? throw new FileNotFoundException(
            $"There is no raftkv-node in {string.Join(" or ", places)}, because this RaftKv.Testing package has no node for {platform}.");
        return new NodeProgram([loader, Path.Combine(place, "raftkv-node")], Path.Combine(place, "libraftkv-rocksdb.so"));
    }

    private static PlatformNotSupportedException Unsupported(string reason) => new(reason);
}
