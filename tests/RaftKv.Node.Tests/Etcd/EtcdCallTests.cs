using Grpc.Core;
using Microsoft.AspNetCore.Http;
using RaftKv.Contracts;
using RaftKv.Node.Calls;
using RaftKv.Node.Etcd;
using RaftKv.Node.Native;
using RaftKv.Node.Options;
using RaftKv.Node.Sockets;

namespace RaftKv.Node.Tests.Etcd;

public sealed class EtcdCallTests
{
    /// <summary>A range of a million keys takes hundreds of questions, and a client may read its stream slowly.</summary>
    [Fact]
    public void Each_question_of_a_long_answer_has_its_own_time_unless_the_client_has_named_an_end()
    {
        Caller patient = CallerOf(DateTime.MaxValue);
        Caller hurried = CallerOf(DateTime.UtcNow.AddSeconds(1));
        Caller absurd = CallerOf(DateTime.MaxValue.AddDays(-1));
        long first = hurried.Deadline;
        long made = BootClock.NowMicros;
        SpinWait.SpinUntil(() => BootClock.NowMicros > made);

        Assert.True(patient.Deadline > made + (Limits.Default.DefaultDeadlineMillis * 1_000L));
        Assert.Equal(first, hurried.Deadline);
        Assert.InRange(absurd.Deadline, made, BootClock.DeadlineIn(Limits.Default.MaxDeadlineMillis));
    }

    [Fact]
    public void A_write_after_the_deadline_is_not_a_fault_of_the_node()
    {
        EtcdCall call = new(new DefaultHttpContext(), Limits.Default, default);
        Assert.Null(call.ErrorOf(new InvalidOperationException()));
        call.Http.Response.Headers.GrpcStatus = $"{(int)StatusCode.DeadlineExceeded}";
        Assert.Equal(StatusCode.Cancelled, call.ErrorOf(new InvalidOperationException())?.StatusCode);
    }

    private static Caller CallerOf(DateTime deadline)
    {
        DefaultHttpContext http = new();
        http.Features.Set(Identity.Node);
        http.Features.Set(new ClientBudgets(ResourcePlan.Unlimited, new(Limits.Gibi)).NewShares());
        return EtcdCall.Of(http, deadline, Limits.Default, CancellationToken.None).Caller;
    }
}
