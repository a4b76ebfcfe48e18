namespace RaftKv.Node.Options;

/// <summary>What <see cref="FreeHeap"/> needs of the garbage collector.</summary>
internal interface IManagedHeap
{
    long LimitBytes { get; }

    /// <summary>The size of the objects in the heap, including garbage.</summary>
    long UsedBytes { get; }

    void Collect(bool blocking);
}

internal sealed class ManagedHeap : IManagedHeap
{
    public long LimitBytes => GC.GetGCMemoryInfo().TotalAvailableMemoryBytes;

    public long UsedBytes => GC.GetTotalMemory(forceFullCollection: false);

    public void Collect(bool blocking) => GC.Collect(GC.MaxGeneration, GCCollectionMode.Forced, blocking);
}
