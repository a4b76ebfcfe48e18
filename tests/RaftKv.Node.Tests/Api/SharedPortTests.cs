using System.Net;
using Microsoft.AspNetCore.Connections;
using RaftKv.Node.Sockets;

namespace RaftKv.Node.Tests.Api;

public sealed class SharedPortTests
{
    /// <summary>A socket loop closes it, and may be busy. A burst of clients would take the files that the raft log needs.</summary>
    [Fact]
    public async Task No_connection_is_accepted_while_a_refused_one_is_still_open()
    {
        CancellationToken cancel = TestContext.Current.CancellationToken;
        SlowToClose first = new(), second = new();
        Backlog backlog = new(first, second);
        SharedPortTransport transport = new(_ => backlog, new ConnectionGate(limit: 0));
        await using IConnectionListener port = await transport.BindAsync(new SharedPortEndPoint(new(IPAddress.Loopback, 0), false), cancel);
        Assert.Equal((true, false), (first.Aborted.Task.IsCompleted, second.Aborted.Task.IsCompleted));
        first.Closed.SetResult();
        await second.Aborted.Task.WaitAsync(Wait.Limit, cancel);
        second.Closed.SetResult();
    }

    private sealed class SlowToClose : DefaultConnectionContext
    {
        public TaskCompletionSource Aborted { get; } = new();

        public TaskCompletionSource Closed { get; } = new();

        public override void Abort(ConnectionAbortedException abortReason) => Aborted.SetResult();

        public override async ValueTask DisposeAsync()
        {
            await Closed.Task;
            await base.DisposeAsync();
        }
    }

    private sealed class Backlog(params ConnectionContext[] connections) : IConnectionListener
    {
        private readonly Queue<ConnectionContext> _waiting = new(connections);

        public EndPoint EndPoint { get; } = new IPEndPoint(IPAddress.Loopback, 0);

        public ValueTask<ConnectionContext?> AcceptAsync(CancellationToken cancellationToken = default) =>
            new(_waiting.TryDequeue(out ConnectionContext? next) ? next : null);

        public ValueTask UnbindAsync(CancellationToken cancellationToken = default) => ValueTask.CompletedTask;

        public ValueTask DisposeAsync() => ValueTask.CompletedTask;
    }
}
