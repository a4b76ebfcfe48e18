using RaftKv.Storage.Memory;
using RaftKv.Storage.Native;
using static RaftKv.Storage.Native.RocksNative;

namespace RaftKv.Storage;

/// <summary>
/// One flush: writes a memtable's rows as table files, and has RocksDB take them in. One synced record of its manifest
/// names all of them, so a crash keeps all rows or none.
/// </summary>
/// <remarks>
/// Many puts above all stored keys, as in the change index, get a file of their own. It goes straight to the lowest level, and compactions
/// of other rows do not rewrite it. All other rows share one file. RocksDB compacts by the number of files in level 0, so with several
/// there from each flush it would rewrite the next level at every flush.
/// </remarks>
internal sealed unsafe class TableFiles(RocksDatabaseHandle database, string directory, Options* options) : IDisposable
{
    /// <summary>So many rows are worth a file, and so are fewer of <see cref="ManyBytes"/>.</summary>
    public const int ManyRows = 8_192;
    public const int ManyBytes = 512 * 1024;

    private readonly List<string> _paths = [];
    private TableWriter* _writer;

    /// <summary>Returns the bytes of the rows that got a file of their own.</summary>
    /// <param name="kinds">At least one, in order.</param>
    public long Write(Run[] kinds)
    {
        foreach (Run kind in kinds[..^1]) Add(kind.Rows);
        ReadOnlySpan<Row> last = kinds[^1].Rows;
        int deletes = 0;
        while (deletes < last.Length && !last[deletes].IsPut) deletes++;
        Add(last[..deletes]);
        ReadOnlySpan<Row> rest = last[deletes..];
        bool isApart = _writer != null && AreMany(rest) && IsAboveAllStored(rest[0].Key);
        if (isApart) Finish();
        long bytes = Add(rest);
        Finish();
        return isApart ? bytes : 0;
    }

    public void Ingest()
    {
        IngestOptions* ingest = rocksdb_ingestexternalfileoptions_create();
        rocksdb_ingestexternalfileoptions_set_move_files(ingest, 1);
        byte* error = null;
        rocksdb_ingest_external_file(database.Pointer, [.. _paths], (nuint)_paths.Count, ingest, &error);
        rocksdb_ingestexternalfileoptions_destroy(ingest);
        Check(error);
    }

    public void Dispose()
    {
        if (_writer != null) rocksdb_sstfilewriter_destroy(_writer);
        rocksdb_options_destroy(options);
    }

    private static bool AreMany(ReadOnlySpan<Row> rows)
    {
        if (rows.Length >= ManyRows) return true;
        long bytes = 0;
        foreach (Row row in rows) bytes += row.Bytes;
        return bytes >= ManyBytes;
    }

    private bool IsAboveAllStored(ReadOnlySpan<byte> key)
    {
        using RocksCursor stored = new(database, directory, end: []);
        stored.Seek(key);
        return !stored.IsValid;
    }

    /// <summary>Returns their bytes.</summary>
    private long Add(ReadOnlySpan<Row> rows)
    {
        if (rows.IsEmpty) return 0;
        if (_writer == null) Begin();
        long bytes = 0;
        byte* error = null;
        for (int i = 0; i < rows.Length && error == null; i++)
        {
            if (i + Run.Ahead < rows.Length) rows[i + Run.Ahead].Prefetch(Math.Min(rows[i].Bytes, 512));
            Row row = rows[i];
            bytes += row.Bytes;
            fixed (byte* key = row.Key, value = row.IsPut ? row.Value : default)
            {
                if (row.IsPut) rocksdb_sstfilewriter_put(_writer, key, (nuint)row.Key.Length, value, (nuint)row.Value.Length, &error);
                else rocksdb_sstfilewriter_delete(_writer, key, (nuint)row.Key.Length, &error);
            }
        }

        Check(error);
        return bytes;
    }

    private void Begin()
    {
        EnvOptions* environment = rocksdb_envoptions_create();
        _writer = rocksdb_sstfilewriter_create(environment, options);
        rocksdb_envoptions_destroy(environment);
        _paths.Add(FlushLeftovers.PathOf(directory, _paths.Count));
        File.Delete(_paths[^1]); // If RocksDB failed to remove this name, it is a link to a live table.
        byte* error = null;
        rocksdb_sstfilewriter_open(_writer, _paths[^1], &error);
        Check(error);
    }

    /// <summary>Syncs the file.</summary>
    private void Finish()
    {
        byte* error = null;
        rocksdb_sstfilewriter_finish(_writer, &error);
        rocksdb_sstfilewriter_destroy(_writer);
        _writer = null;
        Check(error);
        ReadBack(_paths[^1]);
    }

    /// <summary>The writer drops its file from the page cache. Reads of the newest rows would then wait for the disk.</summary>
    private void ReadBack(string path)
    {
        using FileStream written = File.OpenRead(path);
        try
        {
            written.CopyTo(Stream.Null);
        }
        catch (IOException fault)
        {
            throw RocksError.Unreadable(directory, "flush", fault);
        }
    }

    private void Check(byte* error) => RocksError.ThrowIfSet(error, directory, "flush");
}
