using System.Threading.Channels;
using RaftKv.Controller;
using RaftKv.MultiRaft.Ports;
using RaftKv.Node.Storage;

namespace RaftKv.Node.Cluster;

/// <summary>
/// Saves the newest state, and logs the operations that have begun or ended; both off the STEP thread. States that come during a save are
/// skipped but for the last. An old copy is safe, so a save that fails is only logged and tried again.
/// </summary>
internal sealed partial class StateKeeper : IAsyncDisposable
{
    private static readonly TimeSpan RetryPause = TimeSpan.FromSeconds(1);

    private readonly Channel<ClusterState> _newest =
        Channel.CreateBounded<ClusterState>(new BoundedChannelOptions(1) { FullMode = BoundedChannelFullMode.DropOldest });
    private readonly Action<ClusterState> _save;
    private readonly ILogger _logger;
    private readonly Task _running;

    /// <param name="save">See <see cref="DataDirectory.WriteState"/>.</param>
    public StateKeeper(ClusterState saved, Action<ClusterState> save, ILogger<StateKeeper> logger)
    {
        (_save, _logger) = (save, logger);
        _running = RunAsync(saved);
    }

    public void OnState(ClusterState state) => _newest.Writer.TryWrite(state);

    /// <summary>Saves what still waits.</summary>
    public async ValueTask DisposeAsync()
    {
        _newest.Writer.TryComplete();
        await _running;
    }

    private static string TextOf(ClusterOperation operation, ClusterState state)
    {
        var (shard, from, to) = (operation.Shard.Value, state.NameOf(operation.From), state.NameOf(operation.To));
        return operation.Kind switch
        {
            OperationKind.Move when operation.From == default => $"add a replica of shard {shard} on {to}",
            OperationKind.Move when operation.To == default => $"drop the replica of shard {shard} on {from}",
            OperationKind.Move => $"move shard {shard} from {from} to {to}",
            OperationKind.Split => $"split shard {operation.Child.Value} off shard {shard} at {operation.At:x16}",
            OperationKind.Drain => $"drain {from}",
            OperationKind.Remove => $"remove {from}",
            OperationKind.Join => $"join {to}",
            OperationKind.Undrain => $"undrain {to}",
            OperationKind.Configure => $"set {operation.Note}",
            OperationKind.Transfer => $"hand shard {shard} to {to}",
            var other => $"{other}",
        };
    }

    private async Task RunAsync(ClusterState state)
    {
        bool hasFailed = false;
        while (hasFailed ? !_newest.Reader.Completion.IsCompleted : await _newest.Reader.WaitToReadAsync())
        {
            if (_newest.Reader.TryRead(out ClusterState? next))
            {
                LogOperations(state, next);
                state = next;
            }

            try
            {
                _save(state);
                hasFailed = false;
            }
            catch (Exception failure) when (failure is DiskFailedException or IOException or UnauthorizedAccessException)
            {
                if (!hasFailed) NotSaved(failure.Message);
                hasFailed = true;
                await Task.Delay(RetryPause);
            }
        }
    }

    private void LogOperations(ClusterState before, ClusterState now)
    {
        foreach (ClusterOperation operation in now.Operations)
        {
            bool hasEnded = !operation.IsOpen && before.Open.Any(open => open.Id == operation.Id);
            if (operation.Id <= before.LastOperationId && !hasEnded) continue;
            string step = operation.IsOpen ? "begins" : operation.State == OperationState.Done ? "is done" : "is undone";
            string reason = System.Text.Json.JsonNamingPolicy.KebabCaseLower.ConvertName(operation.Reason.ToString());
            string what = TextOf(operation, now);
            Changed(operation.Id, step, what, operation.Note.Length > 0 ? operation.Note : reason);
        }
    }

    [LoggerMessage(1, LogLevel.Information, "Operation {Operation} {Step}: {What} ({Reason})")]
    private partial void Changed(ulong operation, string step, string what, string reason);

    [LoggerMessage(2, LogLevel.Warning, "The cluster's state is not saved; this is tried again each second: {Reason}")]
    private partial void NotSaved(string reason);
}
