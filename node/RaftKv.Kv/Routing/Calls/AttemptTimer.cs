using RaftKv.Raft;

namespace RaftKv.Kv;

/// <summary>Decides when the current attempt of a call has timed out.</summary>
/// <remarks>
/// A node that does not answer may only be slow, and every retry adds to its load. Each timeout therefore doubles the timeout of the next
/// attempt on the same node, up to eight times the initial value. An attempt on a different node gets the initial value. For an attempt on
/// the local replica, callers pass zero as the node ID.
/// </remarks>
internal struct AttemptTimer
{
    private const int MaxBackoffFactor = 8;

    private NodeId _slowNode;
    private long _backoffMicros;
    private long _timeoutMicros;

    public long StartedAt { get; private set; }

    public readonly bool IsDue(long now) => now - StartedAt >= _timeoutMicros;

    public void Start(long now, NodeId node, long initialMicros)
    {
        StartedAt = now;
        _timeoutMicros = TimeoutOf(node, initialMicros);
    }

    public void ShortenTo(long micros) => _timeoutMicros = Math.Min(_timeoutMicros, micros);

    public void BackOff(NodeId node, long initialMicros)
    {
        _backoffMicros = Math.Min(2 * TimeoutOf(node, initialMicros), MaxBackoffFactor * initialMicros);
        _slowNode = node;
    }

    public void ResetBackoff(long initialMicros)
    {
        _backoffMicros = 0;
        _timeoutMicros = initialMicros;
    }

    private readonly long TimeoutOf(NodeId node, long initialMicros) =>
        node == _slowNode && _backoffMicros > 0 ? _backoffMicros : initialMicros;
}
