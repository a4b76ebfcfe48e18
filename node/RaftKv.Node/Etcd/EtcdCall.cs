using Grpc.Core;
using Microsoft.AspNetCore.Http;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using RaftKv.Contracts;
using RaftKv.Kv;
using RaftKv.Node.Coordination;
using RaftKv.Node.Http;
using RaftKv.Node.Native;

namespace RaftKv.Node.Etcd;

/// <summary>What a call of etcd's API brings along, over gRPC or JSON: its deadline, and the client's patience.</summary>
/// <param name="ClientDeadline">In µs on the host's clock; null if the client named none.</param>
internal readonly record struct EtcdCall(HttpContext Http, Limits Limits, long? ClientDeadline)
{
    public Caller Caller => new(Http.AnswerShare(), Limits, ClientDeadline, Gone);

    /// <inheritdoc cref="Caller.Deadline"/>
    public long Deadline => Caller.DeadlineOf(ClientDeadline, Limits);

    /// <summary>
    /// The same for the small requests of leases and locks. They get 7 s at most, as in etcd, so that the client can try another node.
    /// </summary>
    public long ShortDeadline => Math.Min(Deadline, Door.DeadlineIn(Limits.DefaultDeadlineMillis + 2_000));

    /// <summary>
    /// Fires when the client has gone or cancelled. The call then ends at once, but a write that it began goes on. HTTP/2 counts a
    /// cancelled call until it ends, and closes connections that have too many of them.
    /// </summary>
    public CancellationToken Gone => Http.RequestAborted;

    /// <summary>The second is how metadata reaches etcd's JSON gateway.</summary>
    public bool NeedsLeader => Http.Request.Headers["hasleader"] == "true" || Http.Request.Headers["Grpc-Metadata-Hasleader"] == "true";

    /// <summary>Of the metadata raftkv-tag. Throws <see cref="ApiException"/>.</summary>
    public ulong? TagHash => LeaseText.ReadTag(Http.Request.Headers);

    private CancellationToken Stopping => Http.RequestServices.GetRequiredService<IHostApplicationLifetime>().ApplicationStopping;

    /// <summary>The metadata raftkv-fence.</summary>
    public Fence? ReadFence()
    {
        try
        {
            return LeaseText.ReadFence(Http.Request.Headers);
        }
        catch (ApiException problem)
        {
            throw EtcdError.From(problem);
        }
    }

    /// <param name="deadline">UTC; <see cref="DateTime.MaxValue"/> if the client named none.</param>
    public static EtcdCall Of(HttpContext http, DateTime deadline, Limits limits)
    {
        if (deadline == DateTime.MaxValue) return new EtcdCall(http, limits, null);
        return new EtcdCall(http, limits, BootClock.NowMicros + (long)Math.Max(1, (deadline - DateTime.UtcNow).TotalMicroseconds));
    }

    /// <summary>A call that may go on for long asks this between its steps. Otherwise it would hold up the node's stop.</summary>
    public void ThrowIfStopping()
    {
        if (Stopping.IsCancellationRequested) throw new RpcException(EtcdError.Stopped);
    }

    /// <summary>For a call that waits without an end of its own.</summary>
    public CancellationTokenSource UntilGoneOrStopping() => CancellationTokenSource.CreateLinkedTokenSource(Gone, Stopping);

    /// <summary>A stream tries again after this error, unless its client wants to hear that there is no leader.</summary>
    public void ThrowUnlessPatient(ErrorCode error)
    {
        if (!error.Retryable || error == ErrorCode.ShuttingDown) throw new RpcException(EtcdError.Of(error, error.Title));
        bool isLeaderless = error == ErrorCode.NoLeader || error == ErrorCode.Deadline || error == ErrorCode.OutcomeUnknown;
        if (isLeaderless && NeedsLeader) throw new RpcException(EtcdError.Of(ErrorCode.NoLeader, ""));
    }

    /// <summary>What the client is told of an exception that is not yet in etcd's terms; null for any other.</summary>
    public RpcException? ErrorOf(Exception exception) => exception switch
    {
        ApiException problem => EtcdError.From(problem),
        OperationCanceledException when Stopping.IsCancellationRequested => new RpcException(EtcdError.Stopped),
        OperationCanceledException or IOException when Gone.IsCancellationRequested => new RpcException(Status.DefaultCancelled),
        OperationCanceledException or IOException => EtcdError.From(ErrorCode.OutcomeUnknown, exception.Message),
        _ => null,
    };

    /// <summary>Disposes of it when the answer has been sent.</summary>
    public void Keep(IDisposable held) => Http.Response.RegisterForDispose(held);
}

/// <summary>A call that writes its answers itself.</summary>
internal delegate Task EtcdStream<in TRequest>(TRequest request, EtcdAnswers answers, EtcdCall call);
