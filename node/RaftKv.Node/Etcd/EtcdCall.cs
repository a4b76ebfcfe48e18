using Grpc.Core;
using Microsoft.AspNetCore.Http;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using RaftKv.Contracts;
using RaftKv.Node.Http;
using RaftKv.Node.Native;

namespace RaftKv.Node.Etcd;

/// <summary>What a call of etcd's API brings along, over gRPC or JSON: its deadline, and the client's patience.</summary>
/// <param name="ClientDeadline">In µs on the host's clock; null if the client named none.</param>
internal readonly record struct EtcdCall(HttpContext Http, Limits Limits, long? ClientDeadline)
{
    /// <summary>
    /// When a question that is asked now must be answered, on the host's clock. A long answer takes many questions, and each has its own
    /// time. So the answer may take as long as the client waits.
    /// </summary>
    public long Deadline => ClientDeadline is { } named ? Math.Min(named, Door.DeadlineIn(Limits.MaxDeadlineMillis)) : Door.DeadlineIn(Limits.DefaultDeadlineMillis);

    /// <summary>
    /// Fires when the client has gone or cancelled. The call then ends at once, but a write that it began goes on. HTTP/2 counts a
    /// cancelled call until it ends, and closes connections that have too many of them.
    /// </summary>
    public CancellationToken Gone => Http.RequestAborted;

    /// <param name="deadline">UTC; <see cref="DateTime.MaxValue"/> if the client named none.</param>
    public static EtcdCall Of(HttpContext http, DateTime deadline, Limits limits)
    {
        if (deadline == DateTime.MaxValue) return new EtcdCall(http, limits, null);
        return new EtcdCall(http, limits, BootClock.NowMicros + (long)Math.Max(1, (deadline - DateTime.UtcNow).TotalMicroseconds));
    }

    /// <summary>A call that may go on for long asks this between its steps. Otherwise it would hold up the node's stop.</summary>
    public void ThrowIfStopping()
    {
        if (Http.RequestServices.GetRequiredService<IHostApplicationLifetime>().ApplicationStopping.IsCancellationRequested) throw new RpcException(EtcdError.Stopped);
    }

    /// <summary>Disposes of it when the answer has been sent.</summary>
    public void Keep(IDisposable held) => Http.Response.RegisterForDispose(held);
}

/// <summary>How a call's answer in several messages is sent: one after another, each when the client has room for it.</summary>
internal delegate Task EtcdStream<TRequest, TResponse>(TRequest request, IServerStreamWriter<TResponse> answers, EtcdCall call);
