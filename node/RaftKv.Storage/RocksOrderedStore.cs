using System.Globalization;
using RaftKv.MultiRaft.Ports;
using RaftKv.MultiRaft.Wire;
using RaftKv.Raft;
using RaftKv.Storage.Memory;
using RaftKv.Storage.Native;
using static RaftKv.Storage.Native.RocksNative;

namespace RaftKv.Storage;

/// <summary>
/// A shard replica's store in RocksDB: one directory, the default column family, and no write-ahead log. Rows gather in our own
/// <see cref="Memtable"/>, and a flush hands them to RocksDB as <see cref="TableFiles"/>. Memtables are switched between batches and
/// flushed in order, so a crash loses only the newest whole batches, as <see cref="IOrderedStore"/> requires.
/// </summary>
/// <remarks>
/// Owned by its replica. One thread at a time writes, and any thread may read or flush concurrently. Every error of RocksDB is a
/// <see cref="StoreFailedException"/> with the store's path. Use after <see cref="Dispose"/> is an <see cref="ObjectDisposedException"/>.
/// Hot path: a read allocates only its result, and a write only its index.
/// </remarks>
public sealed unsafe class RocksOrderedStore : IOrderedStore
{
    private readonly RocksEnvironment _environment;
    private readonly RocksDatabaseHandle _database;
    private readonly StoredRows _stored;

    /// <summary>Estimates the deleted rows that are still on disk, and decides when a compaction is worth its cost.</summary>
    private readonly Garbage _garbage;

    /// <summary>Runs the compactions that this store asks for, as opposed to RocksDB's automatic ones.</summary>
    private readonly Reclaim _reclaim;

    /// <summary>Counts the open loaders, which read rows only to prefetch them, so that closing can wait for them.</summary>
    private readonly OpenLoaders _loaders = new();

    private readonly WriteThrottle _throttle;

    /// <summary>This store's share of the node's memtable budget. It is null if the store is read-only.</summary>
    private readonly MemtableBudget.Account? _memory;

    /// <summary>Held during a flush, so that the store is not closed meanwhile.</summary>
    private readonly Lock _flush = new();

    /// <summary>
    /// Held while the throttle's figures are read. Otherwise that read could hold the last reference, and close the database after
    /// <see cref="Dispose"/> has returned.
    /// </summary>
    private readonly Lock _measuring = new();

    /// <summary>Held while memtables are written, searched or switched, and never during disk I/O.</summary>
    private readonly Lock _gate = new();

    /// <summary>The memtables. The last one takes the writes, and one before it is being flushed. A closed store has none.</summary>
    private Memtable[] _memtables = [new()];

    /// <summary>
    /// The failure that has stopped the store. After a failed flush, later rows must not become durable without the lost ones.
    /// </summary>
    private volatile StoreFailedException? _failure;

    /// <summary>The size of the files as of the last <see cref="Observe"/>.</summary>
    private volatile Observed _files = new(default, RawBytes: 0);

    /// <summary>The compaction of the last <see cref="BeginReclaim"/>.</summary>
    private volatile Task _reclaimed = Task.CompletedTask;

    /// <summary>Set by <see cref="DeferReclaim"/>, until the next <see cref="BeginReclaim"/>.</summary>
    private volatile bool _isReclaimDeferred;

    /// <summary>Whether the store is already queued for the <see cref="FlushThread"/>.</summary>
    private bool _isFlushAsked;

    /// <summary>Set by <see cref="Dispose"/> under <see cref="_measuring"/>.</summary>
    private volatile bool _isClosing;

    /// <param name="options">Null for a read-only store.</param>
    private RocksOrderedStore(RocksEnvironment environment, RocksDatabaseHandle database, string path, RocksStoreOptions? options)
    {
        _environment = environment;
        _database = database;
        DirectoryPath = path;
        Options = options;
        _memory = options is null ? null : environment.Memtables.Open(AskForFlushUnlessClosed, options.WriteBufferBytes);
        options ??= RocksStoreOptions.Default;
        _throttle = new WriteThrottle(options.FullAtMebibytes);
        _stored = new StoredRows(database);
        _garbage = new Garbage(_stored, options.LeastGarbageBytes);
        _reclaim = new Reclaim(this, _garbage, options);
        Observe();
        if (options.HoldsCompactions)
            _reclaim.BeginCuttingWideFiles();
        environment.Add(this);
    }

    public string DirectoryPath { get; }

    internal RocksDatabaseHandle Database => _database;

    /// <summary>This is null if the store is only read.</summary>
    internal RocksStoreOptions? Options { get; }

    /// <summary>
    /// Opens the store in <paramref name="path"/>, or creates it if the options say so. Its files are then durable, but the caller must
    /// sync the parent directory. Throws <see cref="StoreFailedException"/>, for example if the store is already open in this process or
    /// another.
    /// </summary>
    /// <remarks>
    /// Corruption is found here or by the read that meets it, with one exception. A corrupt length field in the MANIFEST looks like a torn
    /// write, so the store opens as of an earlier flush. The caller must compare the store's applied index with the start of the Raft log,
    /// and treat a gap as a damaged store.
    /// </remarks>
    public static RocksOrderedStore Open(RocksEnvironment environment, string path, RocksStoreOptions? options = null)
    {
        options ??= RocksStoreOptions.Default;
        RocksDatabaseHandle database = RocksOpening.Open(environment, path, options);
        bool hasWideFiles = new Levels(database).Wide(options.MaxCompactionBytes).Length > 0;
        if (hasWideFiles)
        {
            // A file is wide if it overlaps so much of the next level that its compaction may not fit this disk. An older release or a node
            // with a larger disk wrote such files. Reopen the store with compactions held until those files are cut, because only closing
            // stops a compaction that RocksDB has begun.
            database.Dispose();
            options = options with { HoldsCompactions = true };
            database = RocksOpening.Open(environment, path, options);
        }

        try
        {
            FlushLeftovers.Delete(path);
        }
        catch (StoreFailedException)
        {
            database.Dispose();
            throw;
        }

        return new RocksOrderedStore(environment, database, path, options);
    }

    /// <summary>
    /// Opens the store in <paramref name="path"/> read-only. Nothing in its directory changes, writes fail, and only flushed rows are
    /// visible. Throws <see cref="StoreFailedException"/>. No other process may have the store open, but RocksDB does not check that here.
    /// </summary>
    /// <param name="withOwnCache">
    /// Whether to use a private block cache, so that blocks come from the files even if the node's cache has them.
    /// </param>
    public static RocksOrderedStore OpenReadOnly(RocksEnvironment environment, string path, bool withOwnCache = false) =>
        new(environment, RocksOpening.OpenReadOnly(environment, path, withOwnCache), path, options: null);

    public byte[]? Get(ReadOnlySpan<byte> key) => Find(key, null, isPersisted: false);

    public bool TryGet(ReadOnlySpan<byte> key, ByteWriter value) => Find(key, value, isPersisted: false) is not null;

    public byte[]? GetPersisted(ReadOnlySpan<byte> key) => Find(key, null, isPersisted: true);

    /// <inheritdoc/>
    /// <remarks>A cursor that is still open when the store is disposed keeps the database open until it is closed.</remarks>
    public IOrderedCursor OpenCursor(ReadOnlySpan<byte> end = default)
    {
        byte[] bound = end.ToArray();
        SkippedDeletes skipped = new(_garbage, bound);
        // Take both views under the lock: the files must not have rows that are newer than those of the memtables.
        lock (_gate)
        {
            Memtable[] tables = MemtablesIfOpen();
            RocksCursor files = new(_database, DirectoryPath, end, skipped: skipped) { Reads = _environment.DiskReads };
            bool areMemtablesEmpty = tables.Length == 1 && tables[0].Runs.Length == 0;
            return areMemtablesEmpty ? files : new MergedCursor(files, tables, bound, skipped);
        }
    }

    public bool IsCold => _environment.DiskReads.PrefetchPays;

    public IRowLoader? OpenLoader(bool isProbe) => _loaders.TryAdd() ? new RocksLoader(this, _loaders, isProbe) : null;

    /// <summary>
    /// Opens a cursor for a loader, which needs no consistent view. So the cursor over the files, which may wait for the disk, is opened
    /// outside the lock.
    /// </summary>
    internal IOrderedCursor OpenCursor(ReadOnlySpan<byte> end, RocksLoader loader)
    {
        RocksCursor files = new(_database, DirectoryPath, end, probe: loader.IsProbe ? loader : null) { Reads = _environment.DiskReads };
        lock (_gate)
            return new MergedCursor(files, _memtables, end.ToArray(), skipped: null);
    }

    /// <inheritdoc cref="IRowLoader.Load"/>
    internal int? Load(ReadOnlySpan<byte> key, Span<byte> head, RocksLoader loader) =>
        Find<Span<byte>, int?>(key, head, isPersisted: false, loader.IsProbe ? loader : null, static (value, head) =>
        {
            value[..Math.Min(value.Length, head.Length)].CopyTo(head);
            return value.Length;
        });

    public void Write(WriteBatch batch)
    {
        ThrowIfFailed();
        if (_memory is null)
            throw RocksError.Failure(DirectoryPath, "write", "it is open for reading only");
        lock (_gate)
            MemtablesIfOpen()[^1].Add(batch);
        _throttle.OnWritten(batch.Bytes.Length);
        _memory.OnWritten(Memtable.BytesOf(batch));
    }

    /// <inheritdoc/>
    /// <remarks>Also true when flushes of the node's stores do not keep up.</remarks>
    public bool IsFull => _throttle.RefusesWrites || _environment.Memtables.IsFull;

    public bool IsThrottled => _throttle.IsThrottled;

    /// <inheritdoc/>
    public void BeginFlush()
    {
        ThrowIfFailed();
        AskForFlush();
    }

    /// <inheritdoc/>
    public void BeginReclaim()
    {
        _reclaimed = _reclaim.Begin(new Compaction(Keys: null, RewritesAll: false));
        _isReclaimDeferred = false;
    }

    /// <inheritdoc/>
    public void DeferReclaim() => _isReclaimDeferred = true;

    /// <inheritdoc/>
    public bool IsReclaiming => !_reclaimed.IsCompleted;

    /// <summary>
    /// Rewrites the store without its deleted rows, while reads and writes continue. The result is false if that failed, as on a full disk.
    /// </summary>
    /// <remarks>A store that is read-only, or closes meanwhile, has nothing to do.</remarks>
    internal Task<bool> DefragmentAsync() =>
        _memory is null
            ? Task.FromResult(true)
            : _reclaim
                .Begin(new Compaction(Keys: null, RewritesAll: true))
                .ContinueWith(done => done.Result && _failure is null, TaskScheduler.Default);

    internal bool IsCompactingForGarbage => !_reclaim.IsIdle;

    /// <summary>
    /// Begins a compaction if the deleted rows are worth one. The <see cref="FlushThread"/> calls this about once a second.
    /// </summary>
    internal void LookForGarbage()
    {
        if (Options is null || !_flush.TryEnter())
            return;
        try
        {
            if (_memtables is not [var table])
                return; // The store is closed, or a flush has failed.
            Observe();
            if (_failure is not null || IsCompactingForGarbage)
                return;

            // On a disk that is nearly full, deletes must give their space back at once.
            bool isDeferred = _isReclaimDeferred && Options.RoomBytes() > _stored.FileBytes;
            if (_garbage.Look(table, isDeferred) is { } wanted)
                _ = _reclaim.Begin(wanted);
        }
        finally
        {
            _flush.Exit();
        }
    }

    /// <inheritdoc/>
    public ICheckpoint CreateCheckpoint() => RocksCheckpoint.Create(_environment, _database, DirectoryPath);

    /// <inheritdoc/>
    /// <remarks>This also throws if earlier background work has failed and stopped the store.</remarks>
    public void Flush()
    {
        RunFlush();
        ThrowIfFailed();
    }

    /// <inheritdoc/>
    /// <remarks>A compaction's failure shows after the next <see cref="Observe"/>.</remarks>
    public void ThrowIfFailed()
    {
        if (_failure is { } failure)
            throw failure;
        _ = MemtablesIfOpen();
    }

    /// <summary>
    /// The number of compactions that have failed since the store was opened, including those from which RocksDB has recovered.
    /// </summary>
    internal long BackgroundFailures => _database.Number("rocksdb.background-errors\0"u8);

    /// <inheritdoc/>
    public StoreSize Size
    {
        get
        {
            // Read the memtables before the files, so that rows that a flush moves meanwhile count twice rather than not at all.
            Memtable[] tables = MemtablesIfOpen();
            long rows = tables.Sum(table => table.Runs.Sum(run => run.Rows.Length));
            return _files.Size + new StoreSize(0, 0, tables.Sum(table => table.Bytes), rows);
        }
    }

    /// <inheritdoc/>
    public long? MeasureRawBytes() => Size.MemoryBytes + _files.RawBytes; // In this order, a flush cannot hide rows.

    /// <summary>
    /// Asks RocksDB for its failures and its size, so that STEP and APPLY never wait for its mutex to learn them. This runs with each
    /// flush, after each reclaim, and about once a second.
    /// </summary>
    internal void Observe()
    {
        lock (_flush)
        {
            if (_failure is null && BackgroundFailures > 0)
                _failure = RefusalOfWrites();
            long fileBytes = _database.Number("rocksdb.total-sst-files-size\0"u8);
            if (fileBytes == _files.Size.FileBytes)
                return;

            // RocksDB's estimate of live data leaves out each file that overlaps a lower one, and every flush overlaps at the meta row.
            // So level 0 is added, rounded up.
            long liveBytes = _database.Number("rocksdb.estimate-live-data-size\0"u8) + ((SizeOfLevel(0).Mebibytes + 1) << 20);
            StoreSize size = new(fileBytes, Math.Min(liveBytes, fileBytes), 0, _database.Number("rocksdb.estimate-num-keys\0"u8));
            _files = new Observed(size, _stored.KnownRawBytes());
        }
    }

    /// <summary>
    /// Raises a key to the top of RocksDB's levels without changing the store's contents, so that a file with that key is ingested into
    /// level 0 instead of a lower level. It copies the flushed row, or a delete if there is none, to RocksDB's own memtable. The next
    /// ingestion or compaction of that key first moves the copy to level 0. Returns false if the store has failed, or
    /// <see cref="IsRecovering"/>.
    /// </summary>
    internal bool TryRaise(byte[] key)
    {
        lock (_flush) // A flush between the read and the write would be undone.
        {
            try
            {
                ThrowIfFailed();
                if (IsRecovering())
                    return false;
                byte[]? row = GetPersisted(key);
                byte* error = null;
                fixed (
                    byte* start = key,
                        value = row
                )
                {
                    WriteOptions* options = _database.WriteWithoutLog;
                    if (row is null)
                        rocksdb_delete(_database.Pointer, options, start, (nuint)key.Length, &error);
                    else
                        rocksdb_put(_database.Pointer, options, start, (nuint)key.Length, value, (nuint)row.Length, &error);
                }

                RocksError.ThrowIfSet(error, DirectoryPath, "background work");
            }
            catch (StoreFailedException failure)
            {
                _failure = failure;
            }

            return _failure is null;
        }
    }

    /// <summary>
    /// Whether RocksDB is still recovering from a full disk, because a second compaction failed before it had recovered from the first.
    /// Meanwhile, everything that must flush RocksDB's own memtable fails. A compaction then silently does nothing, and the ingestion of a
    /// key that <see cref="TryRaise"/> has copied would stop the node. This method finds out by trying such a flush.
    /// </summary>
    internal bool IsRecovering()
    {
        using RocksDatabaseHandle.UseScope use = _database.Use();
        if (BackgroundFailures == 0)
            return false;
        FlushOptions* waiting = rocksdb_flushoptions_create();
        byte* error = null;
        rocksdb_flush(_database.Pointer, waiting, &error);
        rocksdb_flushoptions_destroy(waiting);
        return RocksError.Take(error) is not null;
    }

    /// <summary>
    /// Flushes and closes the store, but does not report whether the flush worked. A caller that needs its writes to be durable must call
    /// <see cref="Flush"/> first.
    /// </summary>
    public void Dispose()
    {
        _loaders.Close();
        _environment.Remove(this);
        _reclaim.Dispose();
        lock (_measuring)
            _isClosing = true;
        lock (_flush)
        {
            FlushUnlessFailed();
            _memory?.Dispose();
            _database.Dispose();
            lock (_gate)
            {
                foreach (Memtable table in _memtables)
                    table.Dispose();
                _memtables = [];
            }
        }
    }

    private Memtable[] MemtablesIfOpen() =>
        Volatile.Read(ref _memtables) is { Length: > 0 } tables ? tables : throw new ObjectDisposedException(nameof(RocksOrderedStore));

    private void AskForFlush()
    {
        ObjectDisposedException.ThrowIf(_isClosing, this);
        _memory?.OnFlushAsked();
        if (!Interlocked.Exchange(ref _isFlushAsked, true))
            _environment.Flushes.Add(this);
    }

    /// <summary>
    /// Requests a flush for the <see cref="MemtableBudget"/>, possibly on a thread that is writing to another store. This store may be
    /// closing or may have failed, and that must not make the other store's write fail.
    /// </summary>
    private void AskForFlushUnlessClosed()
    {
        try
        {
            AskForFlush();
        }
        catch (ObjectDisposedException)
        {
            // A closed store holds no memory.
        }
    }

    /// <summary>Flushes the store, and throws nothing if it has failed or is closed.</summary>
    internal void FlushUnlessFailed()
    {
        // Clear the flag first: a later request may be for rows that this flush misses.
        Volatile.Write(ref _isFlushAsked, false);
        try
        {
            RunFlush();
        }
        catch (Exception gone) when (gone is StoreFailedException or ObjectDisposedException)
        {
            // The replica hears of a failure by its next write, or when it next asks for a flush.
        }
    }

    /// <summary>For tests: no other thread flushes while this is held.</summary>
    internal Lock FlushLock => _flush;

    /// <summary>Counts the uncompacted files, and returns <see cref="IsThrottled"/>. The <see cref="FlushThread"/> calls this.</summary>
    internal bool UpdateThrottle()
    {
        (int Files, long Mebibytes) level = default;
        long excessMebibytes = 0;
        lock (_measuring)
        {
            // A failed store must not stay throttled: it would get no more writes, and so would never report its failure.
            if (!_isClosing && _failure is null && Options is not null)
            {
                level = SizeOfLevel(0);
                excessMebibytes = ExcessOfFirstLevel(Options) >> 20;
            }
        }

        _throttle.OnLook(Environment.TickCount64, level.Files, level.Mebibytes, excessMebibytes);
        return IsThrottled;
    }

    /// <summary>
    /// Returns the bytes of the next compaction of level 0 for which the disk has no space. That compaction rewrites the whole first level,
    /// which is the level that level 0 compacts into. RocksDB lets it grow to many times its size under a flood of writes.
    /// </summary>
    /// <remarks>
    /// The excess lowers the size at which level 0 is throttled. A disk that is short of space for even a normal compaction lowers it by at
    /// most half, because a smaller level 0 would start no compaction.
    /// </remarks>
    private long ExcessOfFirstLevel(RocksStoreOptions options)
    {
        int firstLevel = (int)_database.Number("rocksdb.base-level\0"u8);

        // The growth is how far the first level exceeds what a normal compaction takes from it. The spare bytes are what one compaction
        // thread's share of the free space leaves after a normal compaction, and may be negative.
        long growthBytes = (SizeOfLevel(firstLevel).Mebibytes << 20) - options.MaxCompactionBytes;
        long spareBytes = (options.FreeBytes() / _environment.CompactionThreads) - options.CompactionSpaceBytes;
        long halfOfLevel0Bytes = (long)options.FullAtMebibytes << 19;
        return Math.Max(0, Math.Max(0, growthBytes) - Math.Max(spareBytes, -halfOfLevel0Bytes));
    }

    /// <summary>
    /// Returns the failure that has stopped RocksDB, or null if it still accepts writes. RocksDB counts every failure, but resumes by
    /// itself only after a compaction that found no free space. After any other failure, it refuses even an empty write, and says what has
    /// failed. That stops the node, and the next start replays the log.
    /// </summary>
    private StoreFailedException? RefusalOfWrites()
    {
        Batch* nothing = rocksdb_writebatch_create();
        byte* error = null;
        rocksdb_write(_database.Pointer, _database.WriteWithoutLog, nothing, &error);
        rocksdb_writebatch_destroy(nothing);
        return RocksError.Take(error) is { } reason ? RocksError.Failure(DirectoryPath, "background work", reason) : null;
    }

    private void RunFlush()
    {
        lock (_flush)
        {
            using RocksDatabaseHandle.UseScope use = _database.Use();
            long bytes = _memory?.OnFlushBegun() ?? 0;
            try
            {
                Observe();
                ThrowIfFailed();
                FlushMemtable();
            }
            catch (Exception fault)
            {
                // Any kind of exception stops the store. Two memtables may remain, and another flush would drop the second one.
                throw _failure ??= fault as StoreFailedException ?? RocksError.Failure(DirectoryPath, "flush", fault.Message);
            }
            finally
            {
                _memory?.OnFlushEnded(bytes);
            }
        }
    }

    private void FlushMemtable()
    {
        Memtable full;
        lock (_gate)
        {
            full = _memtables[0];
            if (full.Bytes == 0)
                return;
            _memtables = [full, new Memtable()];
        }

        _garbage.OnFlush(full);
        using (TableFiles files = new(_database, DirectoryPath, _environment, Options!.CompressesFlushes))
        {
            // Many puts above all stored keys get a file of their own, which bypasses the upper levels. The result is its size, or 0.
            long bypassedBytes = files.Write(full.Merged());

            // Avoid a wide file, which overlaps so much of the next level that its compaction may not fit the disk. Raising one of its keys
            // makes RocksDB ingest the file into level 0, and RocksDB cuts what it compacts from there into narrower files.
            bool isWide = new Levels(_database).WouldBeWide(files.Keys, Options.MaxCompactionBytes, IsCompactingForGarbage);
            if (isWide && !TryRaise(files.Keys.First))
                ThrowIfFailed();
            files.Ingest();
            Observe();
            if (bypassedBytes > 0)
                _reclaim.OnBypassed(bypassedBytes, _stored.FileBytes, files.LastingKeys);
        }

        lock (_gate)
            _memtables = [_memtables[1]];
        full.Dispose();
    }

    /// <summary>Returns a level's number of files and its size, which RocksDB rounds to whole MiB.</summary>
    private (int Files, long Mebibytes) SizeOfLevel(int level)
    {
        string? table = _database.Text("rocksdb.levelstats\0"u8);
        Invariant.Holds(table is not null, $"RocksDB does not know how many files {DirectoryPath} has in each level");
        // After two header lines, each line has a level, its files and its MiB.
        string[] cells = table!.Split('\n')[2 + level].Split(' ', StringSplitOptions.RemoveEmptyEntries);
        return (int.Parse(cells[1], CultureInfo.InvariantCulture), long.Parse(cells[2], CultureInfo.InvariantCulture));
    }

    /// <param name="into">If given, the value is appended to this writer, and the result for a found key is an empty array.</param>
    private byte[]? Find(ReadOnlySpan<byte> key, ByteWriter? into, bool isPersisted) => Find(key, into, isPersisted, probe: null, Copy);

    /// <summary>
    /// Looks a key up, first in the memtables and then in the files. It passes the value to <paramref name="read"/> in place, so that it is
    /// copied only once. Returns null if the key has no value.
    /// </summary>
    /// <param name="isPersisted">Whether to skip the memtables.</param>
    /// <param name="probe">If given, no file is read, and this loader is told if the block cache lacks the row.</param>
    private TResult? Find<TInto, TResult>(
        ReadOnlySpan<byte> key,
        TInto into,
        bool isPersisted,
        RocksLoader? probe,
        Func<ReadOnlySpan<byte>, TInto, TResult> read
    )
        where TInto : allows ref struct
    {
        using RocksDatabaseHandle.UseScope use = _database.Use();
        if (!isPersisted)
        {
            lock (_gate)
            {
                for (int i = MemtablesIfOpen().Length - 1; i >= 0; i--)
                    if (_memtables[i].Find(key) is { } row)
                        return row.IsPut ? read(row.Value, into) : default;
            }
        }

        byte* error = null;
        PinnedValue* pinned;
        ReadOptions* options = probe is null ? _database.ReadNewest : _database.ReadCached;
        long startedAt = DiskReads.BeforeRead();
        fixed (byte* start = key)
            pinned = rocksdb_get_pinned(_database.Pointer, options, start, (nuint)key.Length, &error);
        if (!isPersisted)
            _environment.DiskReads.AfterRead(startedAt);
        if (probe is null)
            RocksError.ThrowIfSet(error, DirectoryPath, "get");
        else if (RocksError.Take(error) is not null)
            probe.OnMissed();
        if (pinned == null)
            return default;
        try
        {
            nuint length;
            byte* value = rocksdb_pinnableslice_value(pinned, &length);
            return read(new ReadOnlySpan<byte>(value, checked((int)length)), into);
        }
        finally
        {
            rocksdb_pinnableslice_destroy(pinned);
        }
    }

    private static byte[] Copy(ReadOnlySpan<byte> value, ByteWriter? into)
    {
        if (into is null)
            return value.ToArray();
        into.Raw(value);
        return [];
    }

    private sealed record Observed(StoreSize Size, long? RawBytes);
}
