using RaftKv.Contracts;
using RaftKv.Node.Calls;

namespace RaftKv.Node.Services;

/// <summary>Retries the node's own work. The timeout doubles each time, so slow disks or links cannot fail every attempt.</summary>
internal static class GrowingTimeouts
{
    private const int FirstMillis = 1_000;
    private const int PauseMillis = 100;

    /// <param name="attempt">Gets its timeout in milliseconds, and throws <see cref="ApiException"/> if it fails.</param>
    public static async Task RetryWhileAsync(Func<bool> isNeeded, Func<int, Task> attempt)
    {
        for (int millis = FirstMillis; isNeeded(); millis = Math.Min(2 * millis, Limits.Default.MaxDeadlineMillis))
        {
            try
            {
                await attempt(millis);
            }
            catch (ApiException)
            {
                await Task.Delay(PauseMillis);
            }
        }
    }
}
