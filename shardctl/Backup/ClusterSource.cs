using System.CommandLine;
using System.Diagnostics;
using RaftKv.Backup;
using RaftKv.Client;
using RaftKv.Contracts;
using RaftKv.MultiRaft.Wire;
using RaftKv.Shardctl.Security;

namespace RaftKv.Shardctl.Backup;

/// <summary>A cluster's nodes as the source of a backup. It stays with a node while that answers, and then asks the next. Not thread-safe.</summary>
/// <param name="patience">A question is repeated for so long, and at least once at each node.</param>
internal sealed class ClusterSource(NodeClient client, IReadOnlyList<ClientEndpoint> endpoints, TimeSpan patience, CancellationToken stop) : IBackupSource
{
    private const string Path = "v1/admin/backup";

    /// <summary>Longer than the 5 s after which a node gives a read up, so that its reason arrives.</summary>
    private static readonly TimeSpan LeastTimeout = TimeSpan.FromSeconds(7);
    private static readonly TimeSpan Pause = TimeSpan.FromMilliseconds(200);
    private int _node;
    private bool _wasReached;

    /// <summary>Throws <see cref="CommandException"/> if a node refuses the password.</summary>
    public static async Task<NodeClient> ConnectAsync(ParseResult line)
    {
        using NodeClient judged = await GlobalOptions.NodeClientOfAsync(line);
        return ClientOf(line);
    }

    public static NodeClient ClientOf(ParseResult line) => ClusterAccess.Of(line).NewNodeClient(
        GlobalOptions.TimeoutOf(line) is var timeout && timeout > LeastTimeout ? timeout : LeastTimeout);

    /// <summary>Throws <see cref="BackupRefusedException"/> if history is lost, and <see cref="CommandException"/> for all else.</summary>
    public async Task<BackupPage> AskAsync(BackupQuestion question)
    {
        byte[] body = question.Encode();
        BackupPage page = await AskAnyNodeAsync(body);

        // A node of release 1.2 drops the destination of a report. The newer nodes would then take that destination to be behind.
        bool namesDestination = question is { Topic: BackupTopic.Saved, Cursor.IsEmpty: false };
        for (int asked = 1; namesDestination && page.Number == 0 && asked < endpoints.Count; asked++)
        {
            MoveToNextNode();
            page = await AskAnyNodeAsync(body);
        }

        return page;
    }

    private async Task<BackupPage> AskAnyNodeAsync(byte[] body)
    {
        Stopwatch waited = Stopwatch.StartNew();
        Dictionary<int, NodeUnreachableException> failures = [];
        while (true)
        {
            try
            {
                BackupPage page = BackupPage.Decode(await client.ExchangeAsync(endpoints[_node], Path, body, stop));
                _wasReached = true;
                return page;
            }
            catch (MalformedException)
            {
                throw new CommandException(ExitCode.CannotConnect, $"{endpoints[_node]} answers with something else than RaftKv would");
            }
            catch (NodeUnreachableException failure)
            {
                (failures[_node], _wasReached) = (failure, _wasReached || failure.IsListening);
                MoveToNextNode();
                if (FinalOf(failure) is { } final) throw final;
                if (failures.Count < endpoints.Count) continue;
                if (RefusalOfAll([.. failures.Values]) is { } refusal) throw new CommandException(ExitCode.Usage, refusal.Message);
                if (!_wasReached) throw new CommandException(ExitCode.CannotConnect, $"cannot connect to {failure.Message}");
                if (waited.Elapsed >= patience) throw new CommandException(ExitCode.Unhealthy, $"the cluster does not serve the backup: {failure.Message}");
                await Task.Delay(Pause, stop);
            }
        }
    }

    private void MoveToNextNode() => _node = (_node + 1) % endpoints.Count;

    /// <summary>
    /// A node of another cluster calls each question bad. That counts only if most endpoints listen and all of those say so, because one
    /// wrong endpoint must not make an agent leave its cluster, even while that is down.
    /// </summary>
    private static NodeUnreachableException? RefusalOfAll(NodeUnreachableException[] failures)
    {
        NodeUnreachableException[] listening = [.. failures.Where(static failure => failure.IsListening)];
        bool areMost = listening.Length > failures.Length / 2;
        return areMost && listening.All(static failure => failure.Code == ErrorCode.BadArgument.Code) ? listening[0] : null;
    }

    /// <summary>Null if another try may help.</summary>
    private static Exception? FinalOf(NodeUnreachableException failure) => failure switch
    {
        { IsDenied: true } => new CommandException(ExitCode.Denied, failure.Message),
        _ when failure.Code == ErrorCode.RevisionCompacted.Code => new BackupRefusedException(ErrorCode.RevisionCompacted, failure.Message),
        _ when failure.Code == ErrorCode.ChangeRefused.Code => new CommandException(ExitCode.Precondition, failure.Message),
        _ when failure.Code == ErrorCode.NoSuchRoute.Code || failure.Code == ErrorCode.UpgradeUnfinished.Code =>
            new CommandException(ExitCode.Unhealthy, $"{failure.Message}; backups need release 1.2 on all nodes, so finish the upgrade first"),
        _ => null,
    };
}
