using System.Collections.Concurrent;
using Microsoft.AspNetCore.Http;
using RaftKv.Contracts;
using RaftKv.Kv;
using RaftKv.Node.Calls;
using RaftKv.Node.Telemetry;

namespace RaftKv.Node.Web;

/// <summary>
/// Reserves memory for answers that the node builds in one piece, such as its status or the list of users. The size of a document is known
/// only once it is built. If it does not fit, the request drops it, waits for that much memory, and runs again.
/// </summary>
internal sealed class Documents
{
    /// <summary>This many requests for metrics or status need not wait, because operators need them most when memory is short.</summary>
    private const int MaxUrgent = 4;

    /// <summary>
    /// Only this many documents of one kind are built at once. A thousand would fill the thread pool's queue for seconds, ahead of all
    /// other calls.
    /// </summary>
    private const int MaxBuilding = 16;

    private readonly ConcurrentDictionary<Call, SemaphoreSlim> _builders = new();
    private int _urgent;

    /// <summary>Whether the request only shows a document, so that it may run twice.</summary>
    public static bool IsShown(HttpContext http, Call call) => http.Request.Method == "GET"
        && call is (>= Call.Shards and <= Call.OpenApi) or (>= Call.AdminNodes and <= Call.Cancel)
            or (>= Call.Metrics and <= Call.DebugLog) or Call.Users;

    /// <summary>Counts a finished body. A request that cannot run again overdraws what it has not reserved beforehand.</summary>
    public static void Count(HttpContext http, int bytes)
    {
        if (http.Features.Get<Building>() is { } building)
        {
            building.Dispose(); // A client that reads slowly must not hold up the next document.
            building.Memory.Use(bytes);
            building.Memory.Trim();
        }
        else if (bytes > DispatchedCall.SmallBytes)
        {
            MemoryReservation memory = http.AnswerMemory();
            memory.Overdraw(Math.Max(0, bytes - memory.Bytes));
        }
    }

    /// <summary>Throws <see cref="ApiException"/>.</summary>
    public async ValueTask ShowAsync(HttpContext http, Call call, Func<ValueTask> answer)
    {
        if (call is Call.Metrics or Call.Status or Call.Overview or Call.Shards or Call.AdminNodes or Call.AdminShards
            && !http.Request.QueryString.HasValue && await TryShowAtOnceAsync(answer)) return;
        int millis = KvParameters.ReadTimeoutMillis(http.Request.Headers, Limits.Default, ignoresMalformed: true);
        Caller caller = new(http.Identity(), millis, Memory: http.AnswerMemory(), Gone: http.RequestAborted);
        await AnswerMemory.BuildAsync(caller, async memory =>
        {
            SemaphoreSlim builders = _builders.GetOrAdd(call, static _ => new SemaphoreSlim(MaxBuilding));
            if (!await builders.WaitAsync(caller.RemainingMillis, caller.Gone))
                throw new ApiException(ErrorCode.Overloaded, $"the node builds {MaxBuilding} such responses at once, and too many are waiting");
            using Building building = new(memory, builders);
            http.Features.Set(building);
            await answer();
            return true;
        });
    }

    private async ValueTask<bool> TryShowAtOnceAsync(Func<ValueTask> answer)
    {
        try
        {
            if (Interlocked.Increment(ref _urgent) > MaxUrgent) return false;
            await answer();
            return true;
        }
        finally
        {
            Interlocked.Decrement(ref _urgent);
        }
    }

    /// <summary>One attempt to build a document. It holds a place among the builders until it is disposed.</summary>
    private sealed class Building(AnswerMemory memory, SemaphoreSlim builders) : IDisposable
    {
        private bool _hasEnded;

        public AnswerMemory Memory => memory;

        public void Dispose()
        {
            if (!_hasEnded) builders.Release();
            _hasEnded = true;
        }
    }
}
