using RaftKv.Storage.Native;
using static RaftKv.Storage.Native.RocksNative;

namespace RaftKv.Storage;

/// <summary>
/// Compacts a whole store in the background. RocksDB by itself compacts only as its upper levels fill. Until then deleted rows take
/// room, travel in snapshots, and are stepped over by every scan.
/// </summary>
/// <remarks>Thread-safe, and disposed before the database. The work is done in RocksDB's own pool.</remarks>
/// <param name="leastBytes">See <see cref="RocksStoreOptions.ReclaimAfterBytes"/>.</param>
internal sealed unsafe class Reclaim(RocksDatabaseHandle database, Action flush, long leastBytes) : IDisposable
{
    private readonly Lock _gate = new();
    private Task _last = Task.CompletedTask;
    private long _bypassed;
    private long _freed;

    /// <summary>A compaction is asked for and has not begun. It will do for all who ask meanwhile.</summary>
    private bool _isWaiting;
    private bool _isDisposed;

    public void Begin()
    {
        lock (_gate)
        {
            (_bypassed, _freed) = (0, 0);
            if (_isDisposed || _isWaiting) return;
            _isWaiting = true;
            _last = _last.ContinueWith(_ => Run(), default, TaskContinuationOptions.LongRunning, TaskScheduler.Default);
        }
    }

    /// <summary>
    /// Rows went straight to the lowest level. They do not fill the upper ones, where their deletes could wait for ever. So those are
    /// brought down whenever such rows have made a third of the store. Files that no newer row lies among are not rewritten.
    /// </summary>
    public void OnBypassed(long bytes, long storeBytes)
    {
        lock (_gate)
            if ((_bypassed += bytes) >= Math.Max(leastBytes, storeBytes / 3) && _last.IsCompleted) Begin();
    }

    /// <summary>The same when such rows are only deleted, as on a full disk.</summary>
    public void OnFreed(long bytes, long storeBytes)
    {
        lock (_gate)
            if ((_freed += bytes) >= Math.Max(leastBytes / 8, storeBytes / 8)) Begin();
    }

    /// <summary>Breaks off a compaction under way, and waits for that.</summary>
    public void Dispose()
    {
        lock (_gate) _isDisposed = true;
        if (_last.IsCompleted) return;
        using (database.Use()) rocksdb_disable_manual_compaction(database.Pointer);
        _last.Wait();
    }

    /// <summary>A failure shows like that of any compaction: see <see cref="RocksOrderedStore.ThrowIfFailed"/>.</summary>
    private void Run()
    {
        lock (_gate) _isWaiting = false;
        flush();
        using (database.Use()) rocksdb_compact_range(database.Pointer, null, 0, null, 0);
    }
}
