namespace RaftKv.Backup.Etcd;

/// <summary>A file is no snapshot of etcd that can be imported. The message is one line, and does not name the file.</summary>
public sealed class EtcdSnapshotException(string message) : Exception(message)
{
    internal static EtcdSnapshotException Damaged(long offset, string what) => new($"damaged at offset {offset}: {what}");
}
