using Microsoft.AspNetCore.Http;
using RaftKv.Node.Services;
using RaftKv.Node.Sockets;

namespace RaftKv.Node.Web;

/// <summary>Every API sends watch events through here, so that they count in the node's bound while they wait for a client.</summary>
internal static class WatchFlow
{
    private static readonly TimeSpan s_second = TimeSpan.FromSeconds(1);

    /// <summary>
    /// Awaits the sending of the notes that were taken last. Aborts the request if its client is slow and other watchers need the memory.
    /// The client then resumes after the last revision that it has received in full.
    /// </summary>
    public static async ValueTask AwaitSentAsync(this Subscription subscription, HttpContext http, ValueTask sending)
    {
        try
        {
            if (sending.IsCompleted) await sending;
            else await SuperviseAsync(subscription, http, sending.AsTask());
        }
        finally
        {
            subscription.OnSent();
        }
    }

    private static async Task SuperviseAsync(Subscription subscription, HttpContext http, Task sending)
    {
        subscription.With(static stream => stream.Sending.OnBlocked());
        BudgetShare share = http.AnswerShare();
        bool isAborted = false;
        while (!isAborted)
        {
            long before = share.Moved;
            await sending.WaitAsync(s_second).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            if (sending.IsCompleted) break;
            isAborted = subscription.With(stream => stream.Sending.OnSecond(share.Moved - before));
        }

        if (isAborted)
        {
            share.Budget.OnEnded();
            http.Abort();
        }

        await sending;
        if (isAborted) throw new OperationCanceledException();
    }
}
