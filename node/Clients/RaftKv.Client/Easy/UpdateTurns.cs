using System.Runtime.CompilerServices;

namespace RaftKv.Client;

/// <summary>
/// Runs one client's updates of a key, or its rival transactions, one after another, because they would defeat each other. Thread-safe.
/// </summary>
/// <remarks>
/// When an update finds the cluster unavailable, all that wait start at once. Otherwise the last would fail after the sum of all timeouts.
/// </remarks>
internal sealed class UpdateTurns
{
    private const int MaxStallMillis = 1_000;

    private static readonly ConditionalWeakTable<IRaftKvClient, UpdateTurns> s_byClient = [];

    /// <summary>
    /// The end of the newest turn of each busy key. Its result tells whether the next update should keep the others waiting.
    /// </summary>
    private readonly Dictionary<string, Task<bool>> _last = [];
    private readonly Lock _lock = new();

    public static UpdateTurns Of(IRaftKvClient client) => (client as RaftKvClient)?.UpdateTurns ?? s_byClient.GetOrCreateValue(client);

    /// <summary>Guards a call of the user's function, which may stall, or even wait for a later turn of the same key.</summary>
    public static Timer PassIfStalled(Action passTurn) => new(_ => passTurn(), null, MaxStallMillis, Timeout.Infinite);

    /// <param name="update">It gets an action that passes the turn on early.</param>
    public async Task<T> RunAsync<T>(string key, Func<Action, Task<T>> update, CancellationToken cancellation)
    {
        TaskCompletionSource<bool> ended = new(TaskCreationOptions.RunContinuationsAsynchronously);
        Task<bool> before;
        lock (_lock) (before, _last[key]) = (_last.GetValueOrDefault(key) ?? Task.FromResult(true), ended.Task);
        try
        {
            if (!await before.WaitAsync(cancellation).ConfigureAwait(false)) End(takesTurns: false);
            return await update(() => End(takesTurns: true)).ConfigureAwait(false);
        }
        catch (RaftKvException failure) when (failure.Error.Status is 0 or >= 500)
        {
            End(takesTurns: false);
            throw;
        }
        finally
        {
            _ = EndInTurnAsync();
        }

        // An update that was cancelled while it waited must not let the next one start early.
        async Task EndInTurnAsync() => End(await before.ConfigureAwait(false));

        void End(bool takesTurns)
        {
            lock (_lock)
                if (_last.GetValueOrDefault(key) == ended.Task) _last.Remove(key);
            ended.TrySetResult(takesTurns);
        }
    }
}
