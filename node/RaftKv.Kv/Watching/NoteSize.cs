namespace RaftKv.Kv;

/// <summary>
/// The size of the events of one note, which is a notification for a watcher. It tells how much memory to reserve before a watch stream
/// sends them.
/// </summary>
/// <param name="Bytes">The size of all events together.</param>
/// <param name="LargestBytes">The size of the largest event.</param>
internal readonly record struct NoteSize(long Bytes, long LargestBytes, int Count)
{
    /// <summary>
    /// The cost of an event in the lists that a stream keeps while it sends. This applies even if the event's bytes are shared with other
    /// streams.
    /// </summary>
    private const int ListBytesPerEvent = 32;

    public static NoteSize Of(List<WatchEvent> events)
    {
        long bytes = 0;
        long largest = 0;
        foreach (WatchEvent change in events)
        {
            bytes += change.Bytes;
            largest = Math.Max(largest, change.Bytes);
        }

        return new(bytes, largest, events.Count);
    }

    /// <summary>
    /// Estimates the buffers that a stream needs to send the events, not counting the events themselves. A stream flushes as it writes, so
    /// at most <c>LargeNoteBytes</c> of them are buffered.
    /// </summary>
    /// <param name="isParsed">
    /// Whether the stream parses the events and encodes them again. Its buffer then counts twice. It may also hold one event in its parsed
    /// and encoded forms, which is estimated at 2.5 times the largest event.
    /// </param>
    public long BufferBytes(WatchOptions options, bool isParsed)
    {
        long unflushed = Math.Min(Bytes, options.LargeNoteBytes);
        long bufferBytes = isParsed ? (2 * unflushed) + (LargestBytes * 5 / 2) : unflushed;
        return bufferBytes + ((long)ListBytesPerEvent * Count);
    }
}
