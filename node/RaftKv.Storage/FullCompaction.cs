using RaftKv.Storage.Native;
using static RaftKv.Storage.Native.RocksNative;

namespace RaftKv.Storage;

/// <summary>
/// Compacts a whole store in the background. RocksDB by itself compacts only as writes come. Until then deleted rows take room, travel in
/// snapshots, and are stepped over by every scan.
/// </summary>
/// <remarks>Called by the store's writer, and disposed before the database. The work is done in RocksDB's own pool.</remarks>
internal sealed unsafe class FullCompaction(RocksDatabaseHandle database, Action flush) : IDisposable
{
    private Task _last = Task.CompletedTask;

    public void Begin() => _last = _last.ContinueWith(_ => Run(), default, TaskContinuationOptions.LongRunning, TaskScheduler.Default);

    /// <summary>Breaks off a compaction under way, and waits for that.</summary>
    public void Dispose()
    {
        if (_last.IsCompleted) return;
        using (database.Use()) rocksdb_disable_manual_compaction(database.Pointer);
        _last.Wait();
    }

    /// <summary>A failure shows like that of any compaction: see <see cref="RocksOrderedStore.ThrowIfFailed"/>.</summary>
    private void Run()
    {
        flush();
        using (database.Use()) rocksdb_compact_range(database.Pointer, null, 0, null, 0);
    }
}
