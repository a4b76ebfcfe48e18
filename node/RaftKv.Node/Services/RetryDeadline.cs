using RaftKv.Contracts;

namespace RaftKv.Node.Services;

/// <summary>Decides until when a client's lock request is retried after a temporary error. Times are in microseconds.</summary>
/// <remarks>
/// A full queue refuses a request at once, and a retry may well succeed. The admission window refuses a request only after at least a
/// quarter of its time. Queueing again would then start it too late to finish, and would only add load.
/// </remarks>
internal readonly record struct RetryDeadline(long StartedAt, long Deadline)
{
    public bool AllowsRetry(long now, ErrorCode error) =>
        now < (error == ErrorCode.Overloaded ? StartedAt + ((Deadline - StartedAt) / 4) : Deadline);
}
