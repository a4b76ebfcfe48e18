using RaftKv.Backup;
using RaftKv.Contracts;

namespace RaftKv.Shardctl.Backup;

/// <param name="Name">The cluster knows the destination by this name.</param>
internal sealed record AgentSettings(TimeSpan Keep, TimeSpan BaseEvery, TimeSpan LogEvery, ScanRate Rate, string Name)
{
    /// <summary>The agent warns when a log is overdue by this much.</summary>
    public TimeSpan StuckAfter { get; init; } = TimeSpan.FromSeconds(30);
}

/// <summary>
/// <c>shardctl backup run</c>: backs up whichever cluster is at the endpoints. It waits for its user, and follows a restore, which gives
/// the cluster a new id.
/// </summary>
/// <param name="logSource">Its sources give up soon, so that what was read before a cluster died is saved soon.</param>
/// <param name="tell">It is called from any thread.</param>
internal sealed class BackupAgent(
    Func<CancellationToken, IBackupSource> logSource, Func<CancellationToken, IBackupSource> baseSource, BackupPlace place,
    AgentSettings settings, Action<AgentEvent> tell)
{
    private static readonly TimeSpan CheckEvery = TimeSpan.FromSeconds(1);

    /// <summary>The cluster whose backup has begun last, or 0.</summary>
    private ulong _cluster;

    /// <summary>Ends when it is stopped. Throws for what no retry can mend, and for any failure at the start except a denial.</summary>
    public async Task RunAsync(CancellationToken stop)
    {
        AgentMonitor monitor = new(settings.LogEvery + settings.StuckAfter, place.Shown, TimeProvider.System, tell);
        await using Timer checks = new(_ => monitor.Check(), null, CheckEvery, CheckEvery);
        IBackupSource source = monitor.Observe(logSource(stop));
        for (bool isRetry = false; !stop.IsCancellationRequested; isRetry = true)
        {
            try
            {
                await BackUpAsync(source, monitor, stop);
            }
            catch (Exception failure) when (IsWorthRetrying(failure, isRetry))
            {
                await monitor.PauseAfterAsync(failure, stop);
            }
        }
    }

    /// <summary>
    /// Nodes of another cluster refuse a question as bad usage. That ends the backup of the old cluster, but not the agent.
    /// </summary>
    private bool IsWorthRetrying(Exception failure, bool isRetry) => failure switch
    {
        CommandException { ExitCode: ExitCode.Denied } => true,
        CommandException { ExitCode: ExitCode.Usage } => _cluster != 0,
        CommandException => isRetry && ClusterBackup.MayPass(failure),
        _ => _cluster != 0 && ClusterBackup.MayPass(failure),
    };

    private async Task BackUpAsync(IBackupSource source, AgentMonitor monitor, CancellationToken stop)
    {
        ulong cluster = (await source.AskAsync(new BackupQuestion(BackupTopic.Head, 0))).Cluster;
        DestinationReporter reporter = new(logSource, cluster, settings, tell);
        ClusterBackup backup = new(cluster, source, baseSource, place, settings, monitor, reporter, tell);
        backup.Resume();
        if (_cluster != 0 && _cluster != cluster)
        {
            string old = NodeIdentity.FormatId(_cluster);
            tell(new(AgentEventKind.Warning, $"cluster {NodeIdentity.FormatId(cluster)} has replaced cluster {old} at the endpoints; "
                + $"retention no longer applies to {place.Store.PathOf(old)}, so delete it when you no longer need it, "
                + "after checking the new cluster's backups with 'shardctl backup verify'"));
        }

        _cluster = cluster;
        await backup.RunAsync(stop);
    }
}
