using RaftKv.Contracts;

namespace RaftKv.Backup;

/// <summary>
/// Takes one base. It scans each shard's newest state page by page, and follows all changes meanwhile. When both have ended, each key's
/// highest version in the sink is the key as of the last mark. So only the changes need the cluster's history, and the scan holds nothing back.
/// </summary>
/// <remarks>It has no clock or thread of its own. An attempt that has failed needs a new instance and a new sink.</remarks>
/// <param name="cluster">0: whichever answers first.</param>
public sealed class BaseTaking(IBackupSource source, TakingOptions options, ulong cluster = 0)
{
    /// <summary>How often a base should be begun while compactions overtake it.</summary>
    public const int MaxAttempts = 3;

    public ClusterFollower Follower { get; } = new(source, options, cluster);

    /// <summary>The share of the hashes whose scan has ended, from 0 to 1.</summary>
    public double ScannedShare { get; private set; }

    /// <summary>How long the cluster took for the last page of keys.</summary>
    public TimeSpan PageTime { get; private set; }

    /// <summary>Returns the position that the sink holds. Throws <see cref="BackupRefusedException"/>.</summary>
    /// <param name="afterPage">Is awaited after each page of keys, with its bytes. It may slow the scan down.</param>
    public async Task<TimeMark> RunAsync(IBackupSink sink, Func<int, Task>? afterPage = null)
    {
        TimeMark start = await Follower.StepAsync(sink);
        DateTimeOffset followedAt = options.Now();
        foreach (var (hashes, revision, _) in start.Position.Beside(start.Position))
        {
            PageWalk walk = new(source, new(BackupTopic.Keys, Follower.Cluster) { Hashes = hashes, After = revision, MaxBytes = options.PageBytes });
            HashRange? run = null;
            for (DateTimeOffset askedAt = options.Now(); await walk.NextAsync() is { } page; askedAt = options.Now())
            {
                PageTime = options.Now() - askedAt;
                if (page.Covered != run) sink.BeginRun(page.Covered);
                run = page.Covered;
                for (ReadOnlyMemory<byte> rest = page.Records; !rest.IsEmpty;) sink.OnKey(BackupRecords.TakeVersion(ref rest));
                if (page.Next.IsEmpty) ScannedShare = page.Covered.Last / (double)ulong.MaxValue;
                if (afterPage is not null) await afterPage(page.Records.Length);
                if ((options.Now() - followedAt).Duration() < options.ScanTime) continue;
                await Follower.StepAsync(sink);
                followedAt = options.Now();
            }
        }

#if MUTANTS
        if (Raft.Mutants.On(Raft.Mutant.BaseEndsEarly)) return start with { Position = Follower.Position! };
#endif
        return await Follower.StepAsync(sink, listsLeases: true);
    }
}
