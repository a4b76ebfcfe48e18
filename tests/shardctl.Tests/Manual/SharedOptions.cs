using System.CommandLine;
using RaftKv.Shardctl.Backup;
using RaftKv.Shardctl.Cluster;

namespace RaftKv.Shardctl.Tests.Manual;

/// <summary>Options that many commands take. The manual describes them once, below a heading that the commands' tables link to.</summary>
internal sealed record SharedOptions(string Page, string Heading, IReadOnlyList<Option> Options)
{
    public static SharedOptions Common { get; } = new("shardctl.md", "Common options", GlobalOptions.All);

    public static IReadOnlyList<SharedOptions> All { get; } =
    [
        new("shardctl-cluster.md", "Changing the cluster", [Change.DryRun, Change.Wait]),
        new("shardctl-backup.md", "Point-in-time restore", BackupSources.PointOptions),
        new("shardctl-backup.md", "Backup locations", [BackupPlace.KeyFile, BackupPlace.ClusterId]),
        new("shardctl-backup.md", "S3", S3Options.All),
        Common,
    ];
}
