using RaftKv.Contracts;

namespace RaftKv.Kv;

/// <summary>
/// The timeout of a reader's next linearizable read of changes. It doubles after a read that has timed out, so that slow links or disks
/// cannot fail every read.
/// </summary>
internal sealed class ReadTimeout(long firstMicros)
{
    private const int MaxDoublings = 2;

    private int _doublings;

    public long Micros =>
        firstMicros << _doublings;

    public void OnEnded(ErrorCode? error) => _doublings = ChangesRequest.HasTimedOut(error) ? Math.Min(_doublings + 1, MaxDoublings) : 0;
}
