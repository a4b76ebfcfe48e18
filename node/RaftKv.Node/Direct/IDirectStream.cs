using RaftKv.Kv;

namespace RaftKv.Node.Direct;

/// <summary>An HTTP/2 stream that is answered without Kestrel. On its loop's thread.</summary>
internal interface IDirectStream
{
    int Stream { get; set; }

    /// <summary>How far the stream's window is wider than the initial one.</summary>
    long Credit { get; set; }

    /// <summary>The call disposes of this reservation when it ends. A small request has none.</summary>
    MemoryReservation? RequestMemory { get; set; }

    /// <summary>Nobody takes the answer any more.</summary>
    void OnCancelled();

    /// <summary>The bytes that it gave to <see cref="Http2Output"/> are not needed any more: they are sent, or never will be.</summary>
    void OnReleased();
}
