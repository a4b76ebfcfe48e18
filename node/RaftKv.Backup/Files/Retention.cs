namespace RaftKv.Backup;

/// <summary>Deletes the files that no point since some time needs.</summary>
public sealed class Retention(IBackupStore store)
{
    private StoredFile? _readBack;

    /// <summary>
    /// Keeps the newest base at or before the time, and everything later. Returns how many files it has deleted. If that base cannot be read
    /// back it deletes nothing, and throws <see cref="BackupException"/>.
    /// </summary>
    public int Apply(BackupCatalog catalog, DateTimeOffset since)
    {
        // The bases are in the order of revisions. One from a host whose clock is behind must not end those before it.
        if (catalog.Bases.TakeWhile(file => file.Last.Time <= since).LastOrDefault() is not { } kept) return 0;
        string[] bases = [.. catalog.Bases.TakeWhile(file => file != kept).Select(static file => file.Stored.Name)];
        IEnumerable<BackupFile> expired = catalog.Logs.TakeWhile(log => !BackupChain.Follows(log.Last, kept.Last));
        if (bases.Length == 0 && !expired.Any()) return 0;
        if (_readBack != kept.Stored) kept.ReadAll();
        _readBack = kept.Stored;

        // Bases go first. After a crash in between, each base that is left still has its logs.
        // If the store refuses, as Object Lock may for weeks, the expired logs are not read in vain.
        store.Delete(bases);
        string[] logs = [.. expired.Select(static file => file.Stored.Name)];
        store.Delete(logs);
        return bases.Length + logs.Length;
    }
}
