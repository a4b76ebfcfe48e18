namespace RaftKv.Node.Etcd;

internal static class Duplex
{
    /// <summary>Runs the two halves of a call with two streams. If one fails it ends the other. Both have ended when this has.</summary>
    public static async Task RunAsync(EtcdCall call, Func<CancellationToken, Task> receive, Func<CancellationToken, Task> send)
    {
        using CancellationTokenSource end = call.UntilGoneOrStopping();
        await Task.WhenAll(RunHalfAsync(receive), RunHalfAsync(send));

        async Task RunHalfAsync(Func<CancellationToken, Task> half)
        {
            try
            {
                await half(end.Token);
            }
            catch
            {
                await end.CancelAsync();
                throw;
            }
        }
    }
}
