using System.Runtime.InteropServices;
using static RaftKv.Storage.Native.RocksNative;

namespace RaftKv.Storage;

/// <summary>Notices when reads of a node's stores miss the page cache. Any thread may use this class. It is on the hot path.</summary>
/// <remarks>
/// Linux counts the blocks that each thread fetches from storage. Unlike a timer, that count does not take a lack of CPU time for a slow
/// disk. It costs a system call, so it is read only after RocksDB has read a file.
/// </remarks>
internal sealed unsafe partial class DiskReads
{
    private const long ColdMillis = 10_000;

    /// <summary>rocksdb_block_read_count and rocksdb_internal_delete_skipped_count.</summary>
    private const int FileReadsMetric = 2, DeletesSkippedMetric = 11;

    /// <summary>RUSAGE_THREAD, the number of longs in a struct rusage, and the position of its ru_inblock.</summary>
    private const int OfThread = 1, UsageFields = 18, InputBlocksField = 11;

    [ThreadStatic]
    private static PerfContext* t_counters;

    [ThreadStatic]
    private static (ulong FileReads, long InputBlocks) t_seen;

    private long _coldUntil;

    /// <summary>The number of deletes that all iterators of this thread have stepped over.</summary>
    public static ulong DeletesSkipped => Metric(DeletesSkippedMetric);

    /// <summary>Whether a read has gone to the disk within the last ten seconds.</summary>
    public bool AreRecent => Volatile.Read(ref _coldUntil) is not 0 and var until && Environment.TickCount64 < until;

    /// <summary>Call this after each lookup, and after each move of an iterator.</summary>
    public void AfterRead()
    {
        ulong fileReads = Metric(FileReadsMetric);
        if (fileReads != t_seen.FileReads) AfterFileRead(fileReads);
    }

    private static ulong Metric(int metric)
    {
        PerfContext* counters = t_counters;
        if (counters == null) counters = t_counters = rocksdb_perfcontext_create();
        return rocksdb_perfcontext_metric(counters, metric);
    }

    [LibraryImport("libc", EntryPoint = "getrusage"), SuppressGCTransition]
    private static partial int GetUsage(int who, long* usage);

    private void AfterFileRead(ulong fileReads)
    {
        long* usage = stackalloc long[UsageFields];
        long inputBlocks = GetUsage(OfThread, usage) == 0 ? usage[InputBlocksField] : 0;
        if (inputBlocks != t_seen.InputBlocks) Volatile.Write(ref _coldUntil, Environment.TickCount64 + ColdMillis);
        t_seen = (fileReads, inputBlocks);
    }
}
