using RaftKv.Contracts;
using RaftKv.Kv;
using RaftKv.Node.Native;
using RaftKv.Node.Sockets;

namespace RaftKv.Node.Calls;

/// <summary>A call that goes through the <see cref="RequestDispatcher"/>. Its owner gives <see cref="CountedBytes"/> back.</summary>
/// <remarks>It is never reused: an attempt that was slower than the deadline may still complete it.</remarks>
/// <param name="share">The values of the answer count in it. Null if the answer has another bound.</param>
internal abstract class DispatchedCall(byte[] request, KvOperation operation, ulong hash, long deadlineMicros, BudgetShare? share)
    : KvCall(request, operation, hash, deadlineMicros)
{
    /// <summary>An answer up to this size takes one buffer of the server, as every request does. It is never refused for memory.</summary>
    public const int SmallBytes = 4 * Limits.Kibi;

    /// <summary>It reads a part of an answer that has begun, so it is never refused for memory.</summary>
    public bool IsAdmitted { get; init; }

    /// <summary>Of the client. A read may be a late step of a long list, which a change of other rights must not end.</summary>
    public Standing? Standing { get; init => (field, AuthRevision) = (value, IsWrite ? value?.State.Number : null); }

    public override ulong UserId => Standing?.Grants?.User.Id ?? 0;

    /// <summary>What the answer has taken of the share.</summary>
    public long CountedBytes { get; private set; }

    /// <summary>When the call was made, in µs on the host's clock.</summary>
    public long StartedAt { get; } = BootClock.NowMicros;

    /// <summary>When the answer came, on the same clock.</summary>
    public long CompletedAt { get; private set; }

    /// <summary>Answers a call that was never posted.</summary>
    public void Refuse(KvResponse response) => TryComplete(response);

    protected override void OnCompleted(KvResponse response)
    {
        CompletedAt = BootClock.NowMicros;
        Standing?.Usage?.OnServed(Request.Length + response.ValueBytes);
        Deliver(Counted(response));
    }

    /// <summary>Must not block: it runs on the STEP or APPLY thread.</summary>
    protected abstract void Deliver(KvResponse response);

    /// <summary>The client has gone. Nobody waits any more, but a write that may have begun goes on.</summary>
    public void Abandon() => TryComplete(KvResponse.Fail(ErrorCode.Deadline, "the client has cancelled the request"));

    private static KvResponse Refusal(BudgetShare share, KvResponse read)
    {
        (long limit, long used) = (share.Budget.Limit, share.Budget.Used);
        string detail = $"too little memory is free for an answer of {read.ValueBytes} bytes: {used} bytes of answers wait for clients, "
            + $"{share.Held} of them on this connection, and the limit is {limit}";
        return KvResponse.Fail(ErrorCode.Overloaded, detail, read.Node, read.Group).Over(limit, used);
    }

    private KvResponse Counted(KvResponse response)
    {
        long bytes = response.ValueBytes;
        if (share is null || bytes <= SmallBytes) return response;
        if (IsWrite || IsAdmitted) share.Take(bytes);
        else if (!share.TryTake(bytes)) return Refusal(share, response);
        CountedBytes = bytes;
        return response;
    }
}
