using System.Threading.Tasks.Sources;
using RaftKv.Kv;

namespace RaftKv.Node.Calls;

/// <summary>A call that a request awaits, once. The request continues on the thread pool, never on the thread that completes it.</summary>
internal sealed class PendingCall : DispatchedCall, IValueTaskSource<KvResponse>
{
    private readonly AnswerMemory? _memory;
    private readonly CancellationTokenRegistration _abandonment;
    private ManualResetValueTaskSourceCore<KvResponse> _completion = new() { RunContinuationsAsynchronously = true };

    public PendingCall(in Caller caller, byte[] request, KvOperation operation, ulong hash)
        : base(request, operation, hash, caller.Deadline, caller.Memory?.Share)
    {
        (_memory, EndsWithoutLeader, NeedsClusterRevision) = (caller.Memory, caller.EndsWithoutLeader, caller.NeedsClusterRevision);
        Standing = caller.Identity.Standing;
        if (caller.AbandonsWhenGone) _abandonment = caller.Gone.UnsafeRegister(static call => ((PendingCall)call!).Abandon(), this);
    }

    /// <summary>Once it is awaited, the values of the answer belong to the caller's <see cref="AnswerMemory"/>.</summary>
    public ValueTask<KvResponse> Completion => new(this, _completion.Version);

    protected override void Deliver(KvResponse response) => _completion.SetResult(response);

    KvResponse IValueTaskSource<KvResponse>.GetResult(short token)
    {
        _abandonment.Unregister();
        _memory?.Keep(CountedBytes);
        KvResponse response = _completion.GetResult(token);
        _completion.Reset(); // The front and APPLY hold the call for a while yet. The values must not outlive their count.
        return response.Merged();
    }

    ValueTaskSourceStatus IValueTaskSource<KvResponse>.GetStatus(short token) => _completion.GetStatus(token);

    void IValueTaskSource<KvResponse>.OnCompleted(Action<object?> continuation, object? state, short token, ValueTaskSourceOnCompletedFlags flags) =>
        _completion.OnCompleted(continuation, state, token, flags);
}
