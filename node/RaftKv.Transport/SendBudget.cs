namespace RaftKv.Transport;

/// <summary>Counts the bytes in all send queues of a node. Any thread may use it.</summary>
public sealed class SendBudget(long maxBytes)
{
    /// <summary>A queue with less than this takes a frame anyway, so that peers that do not read cannot cut the others off.</summary>
    internal const long GuaranteedBytes = 512 * 1024;

    private long _bytes;

    public long Bytes => Volatile.Read(ref _bytes);

    internal bool Admits(long queuedBytes) => queuedBytes < GuaranteedBytes || Bytes < maxBytes;

    internal void Add(long bytes) => Interlocked.Add(ref _bytes, bytes);
}
