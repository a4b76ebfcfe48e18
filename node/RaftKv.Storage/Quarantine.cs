using System.Globalization;
using System.Text;
using RaftKv.Raft;
using RaftKv.RaftLog.Posix;

namespace RaftKv.Storage;

/// <summary>
/// Keeps the stores of replicas that differed from the others, because the majority may have been wrong. A store is marked where it lies
/// while its replica is a member, and moves to <c>quarantine/&lt;time&gt;-shard-&lt;id&gt;-&lt;generation&gt;</c> when it is removed.
/// </summary>
internal sealed class Quarantine(string directory, Func<long> roomBytes)
{
    public const int MaxStores = 4;

    private const string MarkName = "set-aside";

    /// <summary>Null if the store is not marked.</summary>
    public static string? ReasonOf(string store) =>
        Path.Combine(store, MarkName) is var mark && File.Exists(mark) ? $"store {store}: {File.ReadAllText(mark).Trim()}" : null;

    public static void Mark(string store, string reason)
    {
        using (FileStream mark = new(Path.Combine(store, MarkName), FileMode.Create))
        {
            mark.Write(Encoding.UTF8.GetBytes(reason + "\n"));
            mark.Flush();
            if (FileSync.Run(mark.SafeFileHandle, mark.Name) is { } failure) throw failure;
        }

        PosixDisk.SyncDirectory(store);
    }

    /// <summary>Takes a closed store. Older ones go if there are too many, or if the replica that comes next would not fit beside them.</summary>
    public void Take(string store, GroupId group, ulong generation)
    {
        string[] older = [.. Directory.CreateDirectory(directory).GetDirectories().Select(one => one.FullName).Order(StringComparer.Ordinal)];
        long bytes = new DirectoryInfo(store).GetFiles().Sum(file => file.Length);
        string name = string.Create(CultureInfo.InvariantCulture, $"{DateTime.UtcNow:yyyyMMdd'T'HHmmss'Z'}-shard-{group.Value}-{generation}");
        Directory.Move(store, Path.Combine(directory, name));
        PosixDisk.SyncDirectory(directory);
        for (int i = 0; i < older.Length && (older.Length - i >= MaxStores || roomBytes() < bytes); i++) Directory.Delete(older[i], recursive: true);
    }
}
