using Microsoft.AspNetCore.Http;
using RaftKv.Contracts;
using RaftKv.Kv;
using RaftKv.MultiRaft;
using RaftKv.Node.Native;
using RaftKv.Node.Sockets;
using RaftKv.Node.Telemetry;

namespace RaftKv.Node.Http;

/// <summary>Brings a request to the STEP thread, and its answer back.</summary>
internal sealed class Door(string nodeName, Limits limits, GroupWorker worker, NodeMetrics metrics)
{
    public ClientBudgets Clients { get; } = new(limits);

    public string NodeName => nodeName;

    public Limits Limits => limits;

    /// <summary>The moment at which a request with this timeout must be answered, in µs on the host's clock.</summary>
    public static long DeadlineIn(int timeoutMillis) => BootClock.NowMicros + timeoutMillis * 1000L;

    /// <summary>
    /// Begins a call. It ends with an answer or at its deadline. A client that goes away gives up the answer, not the write. The caller
    /// disposes of the call when the answer is written. Until then the values of the answer count in the connection's
    /// <paramref name="share"/>, and when that is used up further reads are refused.
    /// </summary>
    public PendingCall Begin(byte[] request, KvOperation operation, ulong hash, long deadline, BudgetShare share) =>
        Post(new PendingCall(request, operation, hash, deadline, share));

    /// <summary>
    /// The same for an answer without values, or with values that have another bound: there may be only so many lists at once.
    /// </summary>
    public ValueTask<KvResponse> CallAsync(byte[] request, KvOperation operation, ulong hash, long deadline) =>
        Post(new PendingCall(request, operation, hash, deadline, share: null)).Completion;

    /// <summary>The same for a caller to which every error is the end. Throws <see cref="ApiException"/>.</summary>
    public async Task<KvResponse> AskAsync(KvRequest request, ulong hash, long deadline) =>
        Checked(await CallAsync(request.Encode(), request.Operation, hash, deadline));

    /// <summary>Throws the error of an answer, if it has one.</summary>
    public static KvResponse Checked(KvResponse answer) =>
        answer.Error is { } error ? throw new ApiException(error, answer.Detail, answer.Exceeded?.Limit, answer.Exceeded?.Actual) : answer;

    /// <summary>By the request's RaftKv-Timeout, from now on. Throws <see cref="ApiException"/>.</summary>
    public long DeadlineOf(HttpContext http) => DeadlineIn(KvParameters.ReadTimeoutMillis(http.Request.Headers, limits));

    /// <summary>Measures a write whose answer has been written.</summary>
    public void OnAnswered(DoorCall call, KvResponse written)
    {
        if (written.Index.Value == 0) return; // It was not applied, or nobody knows.
        long now = BootClock.NowMicros;
        metrics.Written(now - call.StartedAt);
        if (written.Node == nodeName) metrics.Replied(now - call.CompletedAt);
    }

    public T Post<T>(T call)
        where T : DoorCall
    {
        if (!worker.TryPost(call, call.Request.Length)) call.Refuse(KvResponse.Fail(ErrorCode.Overloaded, "this node has too much waiting", nodeName));
        return call;
    }
}
