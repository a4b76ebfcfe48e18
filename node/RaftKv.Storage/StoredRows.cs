using System.Globalization;
using RaftKv.Storage.Native;
using static RaftKv.Storage.Native.RocksNative;

namespace RaftKv.Storage;

/// <summary>Looks at a store's files for estimates. What cannot be read counts as absent: the replica's own reads report damage.</summary>
internal sealed unsafe class StoredRows(RocksDatabaseHandle database, Func<long> fileBytes) : IStoredRows
{
    public long FileBytes => fileBytes();

    public (long Bytes, long Rows, long Deletes) Totals()
    {
        string[] fields = database.Text("rocksdb.aggregated-table-properties\0"u8)?.Split(';', StringSplitOptions.TrimEntries) ?? [];
        return (Math.Max(FileBytes, Field("raw key size=") + Field("raw value size=")), Field("# entries="), Field("# deletions="));

        long Field(string name) => Array.Find(fields, field => field.StartsWith(name, StringComparison.Ordinal)) is { } found
            ? long.Parse(found.AsSpan(name.Length), CultureInfo.InvariantCulture)
            : 0;
    }

    public long? ValueBytesOf(byte[] key)
    {
        using RocksDatabaseHandle.UseScope use = database.Use();
        ReadOptions* options = rocksdb_readoptions_create();
        rocksdb_readoptions_set_fill_cache(options, 0);
        byte* error = null;
        PinnedValue* pinned;
        fixed (byte* start = key) pinned = rocksdb_get_pinned(database.Pointer, options, start, (nuint)key.Length, &error);
        rocksdb_readoptions_destroy(options);
        RocksError.Take(error);
        if (pinned == null) return null;
        nuint length;
        rocksdb_pinnableslice_value(pinned, &length);
        rocksdb_pinnableslice_destroy(pinned);
        return (long)length;
    }
}
