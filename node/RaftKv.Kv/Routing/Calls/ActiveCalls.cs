using RaftKv.Contracts;

namespace RaftKv.Kv;

/// <summary>Holds the admitted calls in order of arrival, and limits their number and total size.</summary>
/// <remarks>
/// Only STEP may use this class, so another thread that completes a call cannot remove it. Completed calls stay here until STEP calls
/// <see cref="Sweep"/>.
/// </remarks>
internal sealed class ActiveCalls(RouterOptions options, Action<KvCall> onRemoved)
{
    private const int MinSweepCount = 128;

    private readonly List<KvCall> _calls = [];
    private long _bytes;
    private int _sweepAtCount = MinSweepCount;

    public bool IsEmpty => _calls.Count == 0;

    public List<KvCall>.Enumerator GetEnumerator() => _calls.GetEnumerator();

    /// <summary>Returns an <c>overloaded</c> error if the call would exceed a limit, and null otherwise.</summary>
    public KvResponse? RefusalOf(KvCall call)
    {
        if (_calls.Count >= options.MaxCalls) return Overloaded($"{_calls.Count} requests", options.MaxCalls, _calls.Count);
        if (_bytes + call.Request.Length <= options.MaxCallBytes) return null;
        return Overloaded($"requests of {_bytes} bytes", options.MaxCallBytes, _bytes);
    }

    public void Add(long now, KvCall call)
    {
        call.AdmittedAt = now;
        _bytes += call.Request.Length;
        _calls.Add(call);
    }

    /// <summary>
    /// Removes the completed calls if the number of stored calls has doubled since the last sweep. The router also sweeps on a timer, but a
    /// busy node completes thousands of calls between two timer ticks. Keeping them all in memory would slow down garbage collection.
    /// </summary>
    public void SweepIfGrown()
    {
        if (_calls.Count >= _sweepAtCount) Sweep();
    }

    /// <summary>Removes the completed calls.</summary>
    public void Sweep()
    {
        _calls.RemoveAll(call =>
        {
            if (!call.IsCompleted) return false;
            onRemoved(call);
            _bytes -= call.Request.Length;
            return true;
        });
        _sweepAtCount = Math.Max(MinSweepCount, 2 * _calls.Count);
    }

    private KvResponse Overloaded(string what, long limit, long actual) =>
        KvResponse.Fail(ErrorCode.Overloaded, $"{what} are under way, the limit is {limit}", options.NodeName).Over(limit, actual);
}
