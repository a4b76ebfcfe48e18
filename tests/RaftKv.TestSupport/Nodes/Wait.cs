using System.Diagnostics;
using System.Net.Sockets;

namespace RaftKv.TestSupport.Nodes;

/// <summary>Waits for what another process does, by looking again and again; never for a time to pass.</summary>
public static class Wait
{
    private static readonly TimeSpan LookEvery = TimeSpan.FromMilliseconds(20);

    /// <summary>Generous, for machines that are busy: no test waits so long unless it fails.</summary>
    public static readonly TimeSpan Limit = TimeSpan.FromSeconds(30);

    /// <summary>
    /// Fails the test when <paramref name="condition"/> does not come true in time. A refused connection counts as not yet.
    /// </summary>
    public static async Task UntilAsync(string what, Func<Task<bool>> condition, Func<string>? explain = null)
    {
        if (!await ComesTrueAsync(condition)) Fail(what, explain?.Invoke());
    }

    public static void Fail(string what, string? explanation) =>
        Assert.Fail($"waited {Limit.TotalSeconds} s for: {what}{(explanation is null ? "" : "\n" + explanation)}");

    /// <summary>False if <paramref name="condition"/> does not come true within <see cref="Limit"/>.</summary>
    public static async Task<bool> ComesTrueAsync(Func<Task<bool>> condition)
    {
        Stopwatch watch = Stopwatch.StartNew();
        using PeriodicTimer timer = new(LookEvery);
        do
        {
            try
            {
                if (await condition()) return true;
            }
            catch (Exception exception) when (exception is HttpRequestException or SocketException or TaskCanceledException or IOException)
            {
                // Not yet.
            }
        }
        while (watch.Elapsed < Limit && await timer.WaitForNextTickAsync());
        return false;
    }
}
