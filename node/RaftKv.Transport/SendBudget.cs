namespace RaftKv.Transport;

/// <summary>Counts the bytes in all send queues of a node. Any thread may use it.</summary>
public sealed class SendBudget(long maxBytes)
{
    /// <summary>A queue with less than this takes a frame anyway, so that peers that do not read cannot cut the others off.</summary>
    internal const long GuaranteedBytes = 512 * 1024;

    /// <summary>Heartbeats and votes are this small. Only the limits of their own queue apply to such frames.</summary>
    private const int SmallFrameBytes = 512;

    private long _bytes;

    public long Bytes => Volatile.Read(ref _bytes);

    internal bool Admits(long queuedBytes, int frameBytes) =>
        queuedBytes < GuaranteedBytes || frameBytes <= SmallFrameBytes || Bytes < maxBytes;

    /// <summary>Whether the budget is close to refusing the frames of a queue of this size.</summary>
    internal bool IsCrowded(long queuedBytes) => queuedBytes >= GuaranteedBytes / 2 && Bytes >= maxBytes / 4 * 3;

    internal void Add(long bytes) => Interlocked.Add(ref _bytes, bytes);
}
