using RaftKv.Contracts;
using RaftKv.Kv;

namespace RaftKv.Node.Options;

/// <summary>
/// How a node sizes its caches, budgets and threads by its memory and processors. From <see cref="PlentyBytes"/> on, everything has its
/// full size, and only caches grow further. Below that, each size shrinks in proportion, down to a floor at which the largest request still
/// passes an idle node. Pure.
/// </summary>
/// <remarks>
/// Nothing here decides what an entry does: nodes of one cluster may have different plans. The figures are measured by the tests that
/// docs/operating/memory.md names.
/// </remarks>
/// <param name="MemoryBytes">What the whole process may use, at least <see cref="StartBytes"/>. Null: there is no limit.</param>
/// <param name="Processors">At least 1.</param>
internal sealed record ResourcePlan(long? MemoryBytes, int Processors)
{
    /// <summary>The runtime, the code and the floors take so much. A node with less does not start.</summary>
    public const long StartBytes = 256 * Mebi;

    /// <summary>The least memory in which a node is tested under load.</summary>
    public const long LoadBytes = 512 * Mebi;

    /// <summary>The least memory in which an entry of <see cref="Limits.MaxEntryBytes"/> is tested beside full caches.</summary>
    public const long LargestRequestBytes = 1024 * Mebi;

    public const long PlentyBytes = 4 * Limits.Gibi;

    /// <summary>A larger limit grows no cache. Some tools write a huge number to say that there is none.</summary>
    private const long MaxCachedBytes = 256L * Limits.Gibi;

    private const long Mebi = Limits.Mebi;

    /// <summary>
    /// What a small node keeps outside its heap. It uses about half of this under load, and the page cache gets the rest. The heap needs
    /// all that is left, because the budgets together can hold 260 MiB of it.
    /// </summary>
    private const long OutsideHeapBytes = 160 * Mebi;

    /// <summary>A lease takes up to 256 bytes of the heap, so all leases together get a sixteenth of the node's memory.</summary>
    private const long MemoryBytesPerLease = 16 * 256;

    public static ResourcePlan Unlimited { get; } = new(null, Environment.ProcessorCount);

    /// <summary>The memory of the machine. It bounds the leases of a process that has no limit of its own.</summary>
    public long MachineBytes { get; init; } = long.MaxValue;

    public bool IsScarce => MemoryBytes < PlentyBytes;

    /// <summary>
    /// The limit of the managed heap; null leaves it to .NET. That would take three quarters of a container, and fill them with garbage.
    /// Memtables, RocksDB and the runtime itself lie outside the heap, and need the rest.
    /// </summary>
    public long? HeapBytes => MemoryBytes switch
    {
        null or >= PlentyBytes => null,
        < LargestRequestBytes and long few => Math.Min(Math.Max(few / 8 * 5, few - OutsideHeapBytes), LargestRequestBytes / 2),
        long more => Math.Max(more / 2, more - Limits.Gibi), // The rows of the largest request lie both in the heap and in a memtable.
    };

    /// <summary>
    /// Without a limit the cache stays small, because the memory may be meant for others. The kernel then caches the files.
    /// </summary>
    public long BlockCacheBytes => Scaled(64 * Mebi, floor: 8 * Mebi) + (SpareBytes / 8);

    /// <summary>A smaller budget would flush files so small that compactions do not keep up.</summary>
    public long MemtableBytes => Scaled(64 * Mebi, floor: 16 * Mebi);

    /// <summary>The shards share this cache equally. 64 MiB hold a million short keys, and a large limit allows more.</summary>
    public long VersionCacheBytes => Scaled(64 * Mebi, floor: 4 * Mebi) + Math.Min(SpareBytes / 128, 128 * Mebi);

    /// <summary>
    /// The factor by which large stores may multiply the version cache. At <see cref="LoadBytes"/>, the clients' budgets leave no room for
    /// growth. At <see cref="LargestRequestBytes"/>, growth adds at most 26 MiB, which still leaves room for the largest request.
    /// </summary>
    public int VersionCacheGrowth =>
        (int)Math.Clamp(((MemoryBytes ?? PlentyBytes) - StartBytes) / (256 * Mebi), 1, KvStateMachine.MaxVersionCacheGrowth);

    /// <summary>The size of the <see cref="RequestPool"/>.</summary>
    public long PoolBytes => Scaled(Limits.Gibi, floor: 96 * Mebi);

    /// <summary>The highest limit on an entry's work that this node can apply.</summary>
    public long EntryBytes => MemoryBytes switch { < LoadBytes => 32 * Mebi, < LargestRequestBytes => 64 * Mebi, _ => 256 * Mebi };

    public int CompactionThreads => Math.Clamp(Processors / 4, 1, 8);

    /// <summary>The other half of the cores is for the pumps and the stores.</summary>
    public int SocketLoops => Math.Clamp(Processors / 2, 1, 8);

    /// <summary>For the client port. The peer port has one.</summary>
    public int HandshakeThreads => Math.Clamp(Processors / 4, 1, 4);

    /// <summary>What the limit allows beyond <see cref="PlentyBytes"/>.</summary>
    private long SpareBytes => Math.Max(0, Math.Min(MemoryBytes ?? 0, MaxCachedBytes) - PlentyBytes);

    /// <summary>A size for this node: <paramref name="full"/> at most, and otherwise <paramref name="floor"/> at least.</summary>
    public long Scaled(long full, long floor) =>
        IsScarce ? Math.Min(full, Math.Max(floor, full * (MemoryBytes!.Value - StartBytes) / (PlentyBytes - StartBytes))) : full;

    /// <summary>Shrinks the budgets that all clients of the node share. The limits of one request, and those of a shard, stay.</summary>
    public Limits Fit(Limits full)
    {
        long request = Math.Max(full.MaxBatchBytes, Math.Max(full.MaxValueBytes, full.MaxEtcdRequestBytes));
        return full with
        {
            // A call over shards counts twice, and a list makes a call for each shard.
            MaxCallBytes = Scaled(full.MaxCallBytes, floor: 3 * request),
            MaxCallsAtOnce = (int)Scaled(full.MaxCallsAtOnce, floor: 8_192),
            // The buffer of a body is a power of two, and a step of a recovery is a little larger than the largest value.
            MaxArrivingBodyBytes = Scaled(full.MaxArrivingBodyBytes, floor: 2L * Limits.MaxValueBytesCeiling),
            // A read needs twice its size free, and slow clients may keep half of the budget.
            MaxUntakenAnswerBytes = Scaled(full.MaxUntakenAnswerBytes, floor: 4 * request),
            MaxListsAtOnce = (int)Scaled(full.MaxListsAtOnce, floor: 4),
            MaxLeasesPerNode = (int)Math.Min(full.MaxLeasesPerNode, (MemoryBytes ?? MachineBytes) / MemoryBytesPerLease),
            MaxWatchers = (int)Scaled(full.MaxWatchers, floor: 4_096),
            MaxConnections = (int)Scaled(full.MaxConnections, floor: 512),
        };
    }
}
