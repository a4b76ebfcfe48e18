using System.Globalization;
using System.Runtime.InteropServices;
using System.Text;
using RaftKv.MultiRaft.Ports;
using RaftKv.Raft;
using RaftKv.Storage.Native;
using static RaftKv.Storage.Native.RocksNative;

namespace RaftKv.Storage;

/// <summary>
/// A shard replica's store in RocksDB: one directory, the default column family, never a write-ahead log.
/// Background flushes keep the promise of the port because memtables are cut between batches and flushed in order.
/// </summary>
/// <remarks>
/// Owned by its replica. Writes and flushes come from one thread at a time; reads from any thread beside them. Every
/// error of RocksDB is a <see cref="StoreFailedException"/> with the store's path. Use after <see cref="Dispose"/> is an
/// <see cref="ObjectDisposedException"/>. Hot path: a read allocates its result, a write nothing.
/// </remarks>
public sealed unsafe class RocksOrderedStore : IOrderedStore
{
    /// <summary>What RocksDB keeps beside a row in a memtable: the links of a skip list, sequence number, lengths.</summary>
    private const int MemtableRowBytes = 40;

    /// <summary>Where RocksDB would stop writes by default. Each read looks into every one of these files.</summary>
    private const int FullAtFiles = 36;

    private readonly RocksEnvironment _environment;
    private readonly RocksDatabaseHandle _database;
    private FullCompaction? _reclaim;
    private readonly MemtableBudget.Account? _memory;

    /// <summary>Held during a flush, so that the store is not closed meanwhile.</summary>
    private readonly Lock _flush = new();
    private int _writers;
    private bool _isFlushAsked;
    private bool _hasManyFiles;

    /// <param name="budget">None: it is only read.</param>
    private RocksOrderedStore(RocksEnvironment environment, RocksDatabaseHandle database, string path, MemtableBudget? budget)
    {
        _environment = environment;
        _database = database;
        DirectoryPath = path;
        _memory = budget?.Open(AskForFlushUnlessClosed);
        environment.Add(this);
    }

    public string DirectoryPath { get; }

    internal RocksDatabaseHandle Database => _database;

    /// <summary>
    /// Opens the store in <paramref name="path"/>, or creates it if the options say so; its files are durable then, the
    /// entry of the directory itself is the caller's to sync. Throws <see cref="StoreFailedException"/>, also when the
    /// store is open already, here or in another process.
    /// </summary>
    /// <remarks>
    /// Rot is found here or by the read that meets it, with one exception: rot in a length field of the MANIFEST looks
    /// like a torn write, and the store opens as of an earlier flush. The caller compares its applied index with where
    /// the Raft log begins, and treats a gap as a damaged store.
    /// </remarks>
    public static RocksOrderedStore Open(RocksEnvironment environment, string path, RocksStoreOptions? options = null)
    {
        RocksDatabaseHandle database = RocksOpening.Open(environment, path, options ?? RocksStoreOptions.Default);
        return new RocksOrderedStore(environment, database, path, environment.Memtables);
    }

    /// <summary>
    /// Opens the store in <paramref name="path"/> to look at it: nothing in its directory changes, and writing fails. What was not flushed
    /// is gone already. Throws <see cref="StoreFailedException"/>. No other process may have it open; RocksDB does not check that here.
    /// </summary>
    /// <param name="withOwnCache">What is read comes from the disk then, even if the node's block cache holds it.</param>
    public static RocksOrderedStore OpenReadOnly(RocksEnvironment environment, string path, bool withOwnCache = false) =>
        new(environment, RocksOpening.OpenReadOnly(environment, path, withOwnCache), path, budget: null);

    public byte[]? Get(ReadOnlySpan<byte> key)
    {
        using RocksDatabaseHandle.UseScope use = _database.Use();
        return Read(key, _database.ReadNewest);
    }

    public byte[]? GetPersisted(ReadOnlySpan<byte> key)
    {
        using RocksDatabaseHandle.UseScope use = _database.Use();
        return Read(key, _database.ReadPersisted);
    }

    /// <inheritdoc/>
    /// <remarks>A cursor that is still open when the store is disposed keeps the database open until it is closed.</remarks>
    public IOrderedCursor OpenCursor(ReadOnlySpan<byte> end = default) => new RocksCursor(_database, DirectoryPath, end);

    public void Write(WriteBatch batch)
    {
        using RocksDatabaseHandle.UseScope use = _database.Use();
        Invariant.Holds(Interlocked.Exchange(ref _writers, 1) == 0, $"two writers at once in store {DirectoryPath}");
        byte* error = null;
        try
        {
            _database.Batch.Fill(batch);
            rocksdb_write(_database.Pointer, _database.WriteWithoutLog, _database.Batch.Pointer, &error);
            _database.Batch.Trim(batch.Bytes.Length);
        }
        finally
        {
            Volatile.Write(ref _writers, 0);
        }
        RocksError.ThrowIfSet(error, DirectoryPath, "write");
        _memory?.OnWritten(batch.Bytes.Length + (long)batch.Count * MemtableRowBytes);
    }

    /// <inheritdoc/>
    /// <remarks>Also true when flushes of the node's stores do not keep up.</remarks>
    public bool IsFull => Volatile.Read(ref _hasManyFiles) || _environment.Memtables.IsFull;

    /// <inheritdoc/>
    public void BeginFlush()
    {
        ThrowIfFailed();
        AskForFlush();
    }

    /// <inheritdoc/>
    public void BeginReclaim()
    {
        AskForFlush();
        (_reclaim ??= new FullCompaction(_database)).Begin();
    }

    /// <inheritdoc/>
    public ICheckpoint CreateCheckpoint() => RocksCheckpoint.Create(_environment, _database, DirectoryPath);

    /// <inheritdoc/>
    /// <remarks>Also throws when background work has failed before, so that the store stands still.</remarks>
    public void Flush()
    {
        RunFlush();
        ThrowIfFailed();
    }

    /// <inheritdoc/>
    /// <remarks>
    /// RocksDB counts every failure, but goes on by itself after one alone: a compaction that found no room on the disk. That has replaced
    /// nothing, and is done again later. After any other failure, also after a flush that found no room, the store takes no more writes. It
    /// refuses even an empty one, and says what has failed. That ends the node, and the next start applies the log again.
    /// </remarks>
    public void ThrowIfFailed()
    {
        if (BackgroundFailures == 0) return;
        using RocksDatabaseHandle.UseScope use = _database.Use();
        using RocksBatchHandle nothing = new();
        byte* error = null;
        rocksdb_write(_database.Pointer, _database.WriteWithoutLog, nothing.Pointer, &error);
        RocksError.ThrowIfSet(error, DirectoryPath, "background work");
    }

    /// <summary>Flushes and compactions that failed since the store was opened, whether it goes on or not.</summary>
    internal ulong BackgroundFailures => Property("rocksdb.background-errors\0"u8);

    /// <inheritdoc/>
    public StoreSize Size
    {
        get
        {
            using RocksDatabaseHandle.UseScope use = _database.Use();
            long memory = (long)Property("rocksdb.cur-size-all-mem-tables\0"u8); // First: what a flush moves meanwhile counts twice rather than not at all.
            long live = (long)Property("rocksdb.estimate-live-data-size\0"u8);
            return new StoreSize((long)Property("rocksdb.total-sst-files-size\0"u8), live, memory, (long)Property("rocksdb.estimate-num-keys\0"u8));
        }
    }

    /// <summary>
    /// Closes the store. RocksDB flushes at a clean close, but does not report whether that worked: whoever relies on
    /// what was written calls <see cref="Flush"/> first.
    /// </summary>
    public void Dispose()
    {
        _environment.Remove(this);
        _reclaim?.Dispose();
        lock (_flush)
        {
            _memory?.Dispose();
            _database.Dispose();
        }
    }

    private void AskForFlush()
    {
        using RocksDatabaseHandle.UseScope use = _database.Use();
        _memory?.OnFlushAsked();
        if (!Interlocked.Exchange(ref _isFlushAsked, true)) _environment.Flushes.Add(this);
    }

    /// <summary>
    /// For the budget, on the thread that writes to another store. This one may be in the middle of being closed, or may have failed, which
    /// is not that writer's fault.
    /// </summary>
    private void AskForFlushUnlessClosed()
    {
        try
        {
            AskForFlush();
        }
        catch (ObjectDisposedException)
        {
            // Then it holds nothing any more.
        }
    }

    /// <summary>
    /// The flush that <see cref="BeginFlush"/> asked for. On the <see cref="FlushThread"/>. False: it has failed, but the store still takes
    /// writes, so it is to be tried again.
    /// </summary>
    internal bool TryFlushInTurn()
    {
        Volatile.Write(ref _isFlushAsked, false); // First: whoever asks from here on may have written something that this flush misses.
        try
        {
            RunFlush();
            return true;
        }
        catch (ObjectDisposedException)
        {
            return true; // Closed meanwhile.
        }
        catch (StoreFailedException)
        {
            // RocksDB remembers it. The replica hears of it by its next write, or when it next asks for a flush.
            return HasFailed();
        }
    }

    /// <summary>
    /// Counts the files that are not compacted. On the <see cref="FlushThread"/>. Returns <see cref="IsFull"/> as far as this store is
    /// concerned.
    /// </summary>
    internal bool LookWhetherFull()
    {
        bool isFull = false;
        try
        {
            // Nobody writes to a full store. One that has failed would therefore never say so.
            isFull = FilesInFirstLevel() >= FullAtFiles && !HasFailed();
        }
        catch (ObjectDisposedException)
        {
            // Closed meanwhile.
        }

        Volatile.Write(ref _hasManyFiles, isFull);
        return isFull;
    }

    /// <summary>Whether it takes no more writes; see <see cref="ThrowIfFailed"/>.</summary>
    private bool HasFailed()
    {
        try
        {
            ThrowIfFailed();
            return false;
        }
        catch (Exception gone) when (gone is StoreFailedException or ObjectDisposedException)
        {
            return true;
        }
    }

    private void RunFlush()
    {
        lock (_flush)
        {
            using RocksDatabaseHandle.UseScope use = _database.Use();
            long bytes = _memory?.OnFlushBegun() ?? 0;
            byte* error = null;
            rocksdb_flush(_database.Pointer, _database.FlushAndWait, &error);
            _memory?.OnFlushEnded(bytes, hadRoom: error == null || HasFailed());
            RocksError.ThrowIfSet(error, DirectoryPath, "flush");
        }
    }

    private int FilesInFirstLevel()
    {
        using RocksDatabaseHandle.UseScope use = _database.Use();
        byte* text;
        fixed (byte* name = "rocksdb.num-files-at-level0\0"u8) text = rocksdb_property_value(_database.Pointer, name);
        Invariant.Holds(text != null, $"RocksDB does not know how many files {DirectoryPath} has in level 0");
        int files = int.Parse(MemoryMarshal.CreateReadOnlySpanFromNullTerminated(text), CultureInfo.InvariantCulture);
        rocksdb_free(text);
        return files;
    }

    /// <param name="name">Ends with a zero byte.</param>
    private ulong Property(ReadOnlySpan<byte> name)
    {
        using RocksDatabaseHandle.UseScope use = _database.Use();
        ulong value;
        fixed (byte* start = name)
        {
            if (rocksdb_property_int(_database.Pointer, start, &value) != 0)
                throw RocksError.Failure(DirectoryPath, $"reading {Encoding.ASCII.GetString(name[..^1])}", "RocksDB does not know it");
        }

        return value;
    }

    /// <summary>Pinned, so that a value in the block cache is copied once, into the result.</summary>
    private byte[]? Read(ReadOnlySpan<byte> key, ReadOptions* options)
    {
        byte* error = null;
        PinnedValue* pinned;
        fixed (byte* start = key)
            pinned = rocksdb_get_pinned(_database.Pointer, options, start, (nuint)key.Length, &error);
        RocksError.ThrowIfSet(error, DirectoryPath, "get");
        if (pinned == null) return null;
        try
        {
            nuint length;
            byte* value = rocksdb_pinnableslice_value(pinned, &length);
            return new ReadOnlySpan<byte>(value, checked((int)length)).ToArray();
        }
        finally
        {
            rocksdb_pinnableslice_destroy(pinned);
        }
    }
}
