namespace RaftKv.Contracts.Health;

/// <summary>One thing that is wrong with a cluster.</summary>
/// <param name="Text">A clause in lower case, without a full stop.</param>
/// <param name="Advice">What to do in this very case, in the same form. Null: the kind's remedy says it.</param>
public sealed record Finding(FindingKind Kind, string Text, string? Advice = null)
{
    /// <summary>As <c>shardctl status</c> prints it.</summary>
    public string Line => Advice is null ? Text : $"{Text}; {Advice}";
}

/// <summary>A row of "What status finds" in docs/operating/monitoring.md.</summary>
/// <param name="IsProblem">Something has failed or is missing. Otherwise it is a warning: every replica is there and every request is served.</param>
/// <param name="Remedy">Whole sentences.</param>
/// <param name="Page">Of the manual, from the root of the repository.</param>
public sealed record FindingKind(string Name, bool IsProblem, string Remedy, string Page)
{
    public static readonly FindingKind MixedUp = Problem("different-clusters", "Correct --endpoints.", "monitoring.md#what-status-finds");
    public static readonly FindingKind Silent = Problem("node-silent", "Start it, or remove it.", "nodes.md#a-node-that-is-gone");
    public static readonly FindingKind Leaderless = Problem("no-leader", "Bring back a majority of the shard's nodes.", "nodes.md#a-node-that-is-gone");
    public static readonly FindingKind NoController =
        Problem("no-controller", "Bring back a majority of these nodes. If their disks are lost, recover the cluster.", "disaster.md");
    public static readonly FindingKind MissingVoters =
        Problem("voters-missing", "Wait for the open operations. If there are none, add a node.", "nodes.md#add-a-node");
    public static readonly FindingKind Stopped =
        Problem("replica-stopped", "Look at the node's disk, and at the file that its log names.", "disks.md#damaged-files");
    public static readonly FindingKind DiskStalled = Problem("disk-stalled", "Look at the disk, and at what else uses it.", "disks.md#a-slow-disk");
    public static readonly FindingKind Forked =
        Problem("history-forked", "Find the process that runs on a copy of a data directory, and stop it.", "disks.md#a-stray-copy");
    public static readonly FindingKind Frozen = Problem("node-frozen", "Repeat the recovery, or abort it.", "disaster.md#recover");
    public static readonly FindingKind ApplyStalled =
        Problem("apply-stalled", "Look at the disk of the node's stores.", "monitoring.md#when-apply-stands-still");
    public static readonly FindingKind StoreStalled =
        Problem("store-stalled", "Look at the disk of the node's stores.", "degraded-nodes.md#causes");
    public static readonly FindingKind CutLink =
        Problem("cut-link", "Look at the network and the firewalls between the two nodes.", "degraded-nodes.md#causes");
    public static readonly FindingKind NoSequencer = Problem(
        "sequencer-silent", "See that the controller has a leader, and that this node reaches it.", "revisions.md#what-needs-the-controllers-leader");
    public static readonly FindingKind Stuck = Problem(
        "transaction-stuck", "Bring back the leader of the shard that it waits for. It then ends by itself.", "monitoring.md#what-status-finds");
    public static readonly FindingKind DiskFull = Problem("disk-full", "Free space on that disk, or add a node.", "disks.md#a-disk-that-fills-up");
    public static readonly FindingKind FloorInFuture = Problem(
        "floor-in-future", "Check the clocks. Then wait, or use idempotency keys without a timestamp.", "clocks.md#a-floor-in-the-future");
    public static readonly FindingKind Alarm = Problem("alarm", "Remove its cause, then disarm it.", "monitoring.md#what-status-finds");
    public static readonly FindingKind Disputed = Problem("replicas-differ", "Choose the right replica.", "replicas.md#a-disputed-shard");

    public static readonly FindingKind DiskLow = DiskFull with { Name = "disk-low", IsProblem = false };
    public static readonly FindingKind Late = Warning("node-late", "Look at the node's processor and network.", "monitoring.md#why-is-it-slow");
    public static readonly FindingKind Degraded =
        Warning("node-degraded", "Look at the node's disk, network and host.", "degraded-nodes.md#causes");
    public static readonly FindingKind ClockDiffers =
        Warning("clock-differs", "Synchronize the host's clock with NTP.", "clocks.md#a-clock-that-differs");
    public static readonly FindingKind FewReplicas = Warning("few-replicas", "Set replicas to 3.", "shards.md#settings");
    public static readonly FindingKind FewControllers = Warning("few-controllers", "Wait for the open operations.", "monitoring.md#what-status-finds");
    public static readonly FindingKind MixedReleases = Warning("mixed-releases", "Finish the upgrade.", "upgrade.md");
    public static readonly FindingKind HeldUpgrade = Warning("upgrade-held", "Finalize it, or go back.", "upgrade.md#keep-a-way-back");
    public static readonly FindingKind LargeShard = Warning("large-only-shard", "Consider a split.", "shards.md#a-cluster-of-one-shard");
    public static readonly FindingKind Certificate = Warning("certificate", "Renew the certificate.", "tls.md#renew");
    public static readonly FindingKind Security = Warning("security", "The node's log has the same alarm, with its time.", "security.md");
    public static readonly FindingKind PlainText = Warning("plain-text", "Finish the move to TLS.", "tls.md#move-a-running-cluster-to-tls");
    public static readonly FindingKind OldBackup =
        Warning("old-backup", "Look at the output of the backup agent, or run 'shardctl backup save'.", "backup.md#check-it");
    public static readonly FindingKind BackupBehind = Warning(
        "backup-behind", "Read the output of its agent or job. If you have retired it, run 'shardctl backup forget'.",
        "backup.md#monitor-backups");
    public static readonly FindingKind BackupMissing = Warning("backup-missing", "Start the backup agent.", "backup.md#after-a-restore");

    /// <summary>It names users, addresses or weak spots.</summary>
    public bool IsForMonitors => this == Certificate || this == Security;

    private static FindingKind Problem(string name, string remedy, string page) => new(name, IsProblem: true, remedy, "docs/operating/" + page);

    private static FindingKind Warning(string name, string remedy, string page) => Problem(name, remedy, page) with { IsProblem = false };
}
