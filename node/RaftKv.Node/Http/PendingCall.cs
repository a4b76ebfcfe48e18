using System.Threading.Tasks.Sources;
using RaftKv.Kv;
using RaftKv.Node.Sockets;

namespace RaftKv.Node.Http;

/// <summary>A call that a request awaits, once. The request continues on the thread pool, never on the thread that completes it.</summary>
internal sealed class PendingCall(byte[] request, KvOperation operation, ulong hash, long deadlineMicros, BudgetShare? share)
    : DoorCall(request, operation, hash, deadlineMicros, share), IValueTaskSource<KvResponse>
{
    private ManualResetValueTaskSourceCore<KvResponse> _completion = new() { RunContinuationsAsynchronously = true };

    public ValueTask<KvResponse> Completion => new(this, _completion.Version);

    protected override void Deliver(KvResponse response) => _completion.SetResult(response);

    KvResponse IValueTaskSource<KvResponse>.GetResult(short token) => _completion.GetResult(token);

    ValueTaskSourceStatus IValueTaskSource<KvResponse>.GetStatus(short token) => _completion.GetStatus(token);

    void IValueTaskSource<KvResponse>.OnCompleted(Action<object?> continuation, object? state, short token, ValueTaskSourceOnCompletedFlags flags) =>
        _completion.OnCompleted(continuation, state, token, flags);
}
