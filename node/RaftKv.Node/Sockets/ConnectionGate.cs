namespace RaftKv.Node.Sockets;

/// <summary>
/// Limits the connections of all clients together. A connection beyond the limit is closed as soon as it is accepted. So clients never take
/// the file descriptors that the raft log, the stores and the peers need. Kestrel has such a limit too, but it counts each version of HTTP
/// separately, and only after a connection has shown its version. Any thread.
/// </summary>
internal sealed class ConnectionGate(int limit)
{
    private int _open;
    private long _refused;

    public int Open => Volatile.Read(ref _open);

    public long Refused => Interlocked.Read(ref _refused);

    /// <summary>False if there are too many connections. This one then counts as refused.</summary>
    public bool TryEnter()
    {
        if (Interlocked.Increment(ref _open) <= limit) return true;
        Interlocked.Decrement(ref _open);
        Interlocked.Increment(ref _refused);
        return false;
    }

    /// <summary>Call this when a connection that entered has ended.</summary>
    public void Leave() => Interlocked.Decrement(ref _open);
}
