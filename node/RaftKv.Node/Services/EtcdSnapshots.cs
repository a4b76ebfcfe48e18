using System.Diagnostics;
using RaftKv.Backup;
using RaftKv.Backup.Etcd;
using RaftKv.Contracts;
using RaftKv.Node.Calls;
using RaftKv.Node.Storage;

namespace RaftKv.Node.Services;

/// <summary>Makes snapshots in etcd's format, one at a time: it takes a base, and writes it to a spool file. Any thread.</summary>
/// <param name="directory">Where the spool lies.</param>
internal sealed partial class EtcdSnapshots(
    Backups backups, Access access, ShardResolver shards, string directory, Limits limits, ILogger<EtcdSnapshots> logger)
{
    /// <summary>The largest database that etcd recommends.</summary>
    public const long MaxBytes = 8 * Limits.Gibi;

    /// <summary>The keys are on the disk sorted by key, sorted by revision, and as the snapshot.</summary>
    private const int Copies = 3;

    private const string Advice = "use 'shardctl backup save', and 'shardctl backup to-etcd' on its file";

    /// <summary>A client that has just left may not have been noticed yet.</summary>
    private static readonly TimeSpan s_turnPatience = TimeSpan.FromSeconds(1);

    private readonly Lock _lock = new();
    private Task _running = Task.CompletedTask;

    /// <summary>Null if a snapshot of so many bytes may be made, with this much space above the disk's floor.</summary>
    public static ApiException? RefusalOf(long bytes, long spaceBytes) =>
        bytes > MaxBytes ? new(ErrorCode.OutOfSpace, $"the snapshot would have more than {MaxBytes} bytes, which is the limit; {Advice}")
        : spaceBytes <= Copies * bytes
            ? new(ErrorCode.OutOfSpace, $"the snapshot needs {Copies * bytes} bytes of this node's disk, which can spare {Math.Max(0, spaceBytes)}; {Advice}")
            : null;

    /// <summary>
    /// Tells whether the local replica may stand in after a linearizable attempt has failed. The replicas of several shards stop at
    /// different revisions, so together they could hold half of a transaction.
    /// </summary>
    public static bool MayBeStale(ErrorCode failure, int shardCount)
    {
#if MUTANTS
        if (Raft.Mutants.On(Raft.Mutant.StaleSnapshotSpansShards)) shardCount = 1;
#endif
        return shardCount == 1 && (failure == ErrorCode.NoLeader || failure == ErrorCode.Deadline);
    }

    /// <summary>Throws <see cref="ApiException"/>. When it ends, the disk space and the turn are free again.</summary>
    /// <param name="send">Gets the file at its beginning, and the snapshot's revision.</param>
    public async Task RunAsync(Caller caller, Func<Stream, ulong, Task> send)
    {
        access.Demand(caller, AccessAction.BackUp);
        shards.Resolve(hash: null, static count => $"a snapshot needs one shard, or revisions=cluster. This cluster has {count}, each with revisions of its own; {Advice}");
        TaskCompletionSource turn = await TakeTurnAsync();
        try
        {
            if (!await TrySendCurrentAsync(caller, send)) await SendStaleAsync(caller, send);
        }
        catch (BackupRefusedException refused)
        {
            throw new ApiException(refused.Error, refused.Message);
        }
        finally
        {
            turn.SetResult();
        }
    }

    /// <summary>Returns false if nothing was sent, and the local replica may stand in.</summary>
    private async Task<bool> TrySendCurrentAsync(Caller caller, Func<Stream, ulong, Task> send)
    {
        long began = Stopwatch.GetTimestamp();
        using Spool spool = new(directory, SpareBytes);
        try
        {
            // The reads wait for a leader, because an ordinary election must not make a snapshot stale.
            var (file, revision) = await MakeAsync(caller with { EndsWithoutLeader = false }, spool);
            await send(file, revision);
        }
        catch (BackupRefusedException refused) when (MayBeStale(refused.Error, backups.ShardCount))
        {
            return false;
        }

        backups.OnSaved(Stopwatch.GetElapsedTime(began));
        return true;
    }

    private async Task SendStaleAsync(Caller caller, Func<Stream, ulong, Task> send)
    {
        using Spool spool = new(directory, SpareBytes);
        var (file, revision) = await MakeAsync(caller with { ReadsReplicaAsIs = true, NeedsClusterRevision = false }, spool);
        PossiblyStale(revision);
#if MUTANTS
        if (Raft.Mutants.On(Raft.Mutant.StaleSnapshotCountsAsBackup)) backups.OnSaved(TimeSpan.Zero);
#endif
        await send(file, revision);
    }

    private async Task<TaskCompletionSource> TakeTurnAsync()
    {
        await _running.WaitAsync(s_turnPatience).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        TaskCompletionSource turn = new(TaskCreationOptions.RunContinuationsAsynchronously);
        lock (_lock)
        {
            if (!_running.IsCompleted) throw new ApiException(ErrorCode.Overloaded, "this node is making another snapshot; try again later, or ask another node");
            _running = turn.Task;
        }

        return turn;
    }

    private async Task<(Stream File, ulong Revision)> MakeAsync(Caller caller, Spool spool)
    {
        IBackupSource source = backups.SourceFor(caller);
        for (int attempt = 1; ; attempt++)
        {
            try
            {
                Expect((long)(await source.AskAsync(new BackupQuestion(BackupTopic.Size, 0))).Number, spool);
                return await AttemptAsync(source, spool, caller.Gone);
            }
            catch (BackupRefusedException refused) when (refused.IsHistoryLost && attempt < BaseTaking.MaxAttempts)
            {
                // A compaction has overtaken this attempt.
            }
            catch (Exception failure) when (failure is IOException or UnauthorizedAccessException)
            {
                throw new ApiException(ErrorCode.OutOfSpace, $"the snapshot cannot be written to this node's disk: {failure.Message}; {Advice}");
            }
        }
    }

    private async Task<(Stream File, ulong Revision)> AttemptAsync(IBackupSource source, Spool spool, CancellationToken gone)
    {
        using KeySorter keys = new(spool.NewFile);
        SortingSink sink = new(keys);
        long scanned = 0;
        TimeMark end = await new BaseTaking(source, new TakingOptions(TimeProvider.System.GetUtcNow)).RunAsync(sink, bytes =>
        {
            Expect(scanned += bytes, spool);
            return Task.CompletedTask;
        });

        Stream file = spool.NewFile();
        EtcdSnapshotWriter writer = new(file, spool.NewFile, _ => gone.ThrowIfCancellationRequested());
        await Task.Factory.StartNew(
            () => writer.Write(keys, end.Position.Highest, sink.Notes.Leases, sink.Notes.Cluster!), gone,
            TaskCreationOptions.LongRunning, TaskScheduler.Default);
        if (RefusalOf(file.Length, long.MaxValue) is { } tooLarge) throw tooLarge;
        file.Position = 0;
        return (file, end.Position.Highest);
    }

    /// <summary>Refuses early what will not fit. The estimate is too low for tiny keys and for many runs, so the spool checks too.</summary>
    private void Expect(long bytes, Spool spool)
    {
        if (RefusalOf(bytes, spool.Bytes + SpareBytes()) is { } refusal) throw refusal;
    }

    /// <summary>Above the floor at which the node refuses puts.</summary>
    private long SpareBytes()
    {
        DriveInfo disk = new(directory);
        return disk.AvailableFreeSpace - limits.FreeDiskFloorBytes(disk.TotalSize);
    }

    [LoggerMessage(1, LogLevel.Warning,
        "The snapshot at revision {Revision} is possibly stale, and does not count as a backup: no quorum has confirmed this replica")]
    private partial void PossiblyStale(ulong revision);
}
