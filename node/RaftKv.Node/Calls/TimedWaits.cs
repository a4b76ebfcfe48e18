using RaftKv.Kv;
using RaftKv.Node.Native;

namespace RaftKv.Node.Calls;

/// <summary>Times the waits of a request outside the router, where no tick can sample them.</summary>
internal static class TimedWaits
{
    /// <param name="waits">The record of the request, or null for the node's own work.</param>
    public static async Task TimedAsync(this Task wait, WaitReason reason, CallWaits? waits)
    {
        long startedAt = BootClock.NowMicros;
        try
        {
            await wait;
        }
        finally
        {
            waits?.Add(reason, BootClock.NowMicros - startedAt);
        }
    }
}
