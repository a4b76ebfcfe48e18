namespace RaftKv.MultiRaft.Ports;

/// <summary>
/// Reads a store's rows only to bring them into its caches. What it sees need not be consistent, so no result may depend on it. One thread
/// owns it.
/// </summary>
public interface IRowLoader : IDisposable
{
    /// <summary>Whether further reads are useless, because the store is closing or a probe has missed the caches.</summary>
    bool IsStopped { get; }

    /// <summary>Opens a cursor over the keys below the end. Close it before the loader.</summary>
    IOrderedCursor OpenCursor(ReadOnlySpan<byte> endKey);

    /// <summary>Reads a row, and copies as much of its value as fits. Returns the value's length, or null if there is no row.</summary>
    int? Load(ReadOnlySpan<byte> key, Span<byte> head);
}
