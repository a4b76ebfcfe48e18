using System.Runtime.InteropServices;
using static RaftKv.Storage.Native.RocksNative;

namespace RaftKv.Storage;

/// <summary>Notices when reads of a node's stores miss the page cache. Any thread may use this class. It is on the hot path.</summary>
/// <remarks>
/// Linux counts the blocks that each thread fetches from storage. Unlike a timer, that count does not take a lack of CPU time for a slow
/// disk. It costs a system call, so it is read only after RocksDB has read a file.
/// </remarks>
public sealed unsafe partial class DiskReads
{
    private const long ColdMillis = 10_000;

    /// <summary>One wait for a disk costs about as much as this many needless reads from the page cache.</summary>
    private const long CreditPerDiskRead = 128;
    private const long MaxCredit = 64 * CreditPerDiskRead;

    /// <summary>rocksdb_block_read_count and rocksdb_internal_delete_skipped_count.</summary>
    private const int FileReadsMetric = 2, DeletesSkippedMetric = 11;

    /// <summary>RUSAGE_THREAD, the number of longs in a struct rusage, and the positions of ru_majflt and ru_inblock.</summary>
    private const int OfThread = 1, UsageFields = 18, MajorFaultsField = 9, InputBlocksField = 11;

    [ThreadStatic]
    private static PerfContext* t_counters;

    [ThreadStatic]
    private static (ulong FileReads, long InputBlocks, long MajorFaults) t_seen;

    [ThreadStatic]
    private static bool t_isWatched;

    private long _coldUntil;

    /// <summary>The number of reads from the page cache after which the stores count as warm. A lost update does no harm.</summary>
    private long _credit;

    /// <summary>The number of deletes that all iterators of this thread have stepped over.</summary>
    internal static ulong DeletesSkipped => Metric(DeletesSkippedMetric);

    /// <summary>Whether more than a few stray reads go to the disk, and the last of them did so within ten seconds.</summary>
    internal bool AreFrequent => Volatile.Read(ref _credit) > 0 && Environment.TickCount64 < Volatile.Read(ref _coldUntil);

    /// <summary>Counts the calling thread's reads from now on. A thread that opens or flushes stores also reads other files.</summary>
    public static void WatchThisThread() => t_isWatched = true;

    /// <summary>Call this after each lookup, and after each move of an iterator.</summary>
    internal void AfterRead()
    {
        if (!t_isWatched) return;
        ulong fileReads = Metric(FileReadsMetric);
        if (fileReads != t_seen.FileReads) AfterFileRead(fileReads);
    }

    /// <param name="inputBlocks">What these reads have fetched from the disk, in units of 512 bytes.</param>
    internal void Count(long fileReads, long inputBlocks)
    {
        long credit = Volatile.Read(ref _credit);
        if (inputBlocks == 0)
        {
            if (credit > 0) Volatile.Write(ref _credit, Math.Max(0, credit - fileReads));
            return;
        }

        // A scan finds most blocks in the page cache only because the kernel has read ahead, so the bytes earn credit too.
        Volatile.Write(ref _coldUntil, Environment.TickCount64 + ColdMillis);
        Volatile.Write(ref _credit, Math.Min(MaxCredit, credit + CreditPerDiskRead + (inputBlocks / 2)));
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
        if (GetUsage(OfThread, usage) != 0) return;

        // A page fault reads the program's code, and says nothing about the stores.
        long inputBlocks = usage[MajorFaultsField] == t_seen.MajorFaults ? usage[InputBlocksField] - t_seen.InputBlocks : 0;
        Count((long)(fileReads - t_seen.FileReads), inputBlocks);
        t_seen = (fileReads, usage[InputBlocksField], usage[MajorFaultsField]);
    }
}
