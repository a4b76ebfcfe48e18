using RaftKv.Contracts;
using RaftKv.Kv;

namespace RaftKv.Backup;

/// <summary>Takes what a backup reads. The memory of a record is valid only during the call.</summary>
public interface IBackupSink
{
    /// <summary>The next keys of the scan have these hashes, and ascend.</summary>
    void BeginRun(HashRange hashes);

    /// <summary>A key that the scan of a base has found.</summary>
    void OnKey(in KeyRecord key);

    /// <summary>A put or delete, in any order. It may come twice, and the scan may find it too.</summary>
    void OnChange(in KeyRecord change);

    /// <summary>It holds from the next <see cref="BackupNote.Mark"/> on.</summary>
    void OnNote(BackupNote note);
}
