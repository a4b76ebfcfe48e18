using RaftKv.Transport;

namespace RaftKv.Node.Telemetry;

/// <summary>The metrics that belong together, under one heading of docs/reference/metrics.md.</summary>
internal sealed record MetricSection(string Title, IReadOnlyList<MetricName> Metrics);

/// <summary>Every metric of a node.</summary>
internal static class MetricTable
{
    private const string Call = "raftkv.call";
    private const string Status = "http.response.status_code";
    private const string Pump = "raftkv.pump";
    private const string Role = "raftkv.role";
    private const string Asleep = "raftkv.asleep";
    private const string Port = "raftkv.port";
    private const string Member = "To";
    private const string AsEtcd = "As in etcd.";

    public static readonly MetricName Requests = Seconds(
        "raftkv.server.request.duration", "Requests, from their head until their answer is written",
        "Many 429: the node has too much to do. 503 and 504: shards have no leader, or writes take too long; see /readyz and the stages below. 499 counts clients that went away.", Call, Status);
    public static readonly MetricName DirectRequests = Counter(
        "raftkv.server.requests.direct", "{request}", "Requests on keys that took the direct path, past the web framework",
        "Few of all such requests: let clients keep their connections. Traces and the log level debug close the direct path.");
    public static readonly MetricName Connections = Gauge("raftkv.server.connections", "{connection}", "Open connections of clients", "Near `--max-connections`: let clients keep and share connections, or raise the limit.");
    public static readonly MetricName ConnectionsRefused = Counter("raftkv.server.connections.refused", "{connection}", "Connections of clients that were closed at once because there were too many", "Any growth: as above.");
    public static readonly MetricName UntakenBytes = Gauge(
        "raftkv.server.answers.untaken", "By", "Memory of answers that clients have not taken yet",
        "Near `maxUntakenAnswerBytes`: clients ask for more than they read, and large reads are refused.");
    public static readonly MetricName OpenStreams = Gauge(
        "raftkv.server.streams", "{stream}", "Open HTTP/2 streams, without those of one key on the direct path",
        "Steady growth: a client leaves calls open. Above 120,000 new ones are refused.");
    public static readonly MetricName SlowClients = Counter(
        "raftkv.server.slow_clients.aborted", "{abort}", "Streams and connections that were aborted because their client read or sent too slowly",
        "Any growth: a client hangs, or its network is too slow for what it asks.");
    public static readonly MetricName Watchers = Gauge("raftkv.watchers", "{watcher}", "Open watches; a contender that waits for a lock has two", "Steady growth: a client does not cancel its watches.");
    public static readonly MetricName WatchHistoryReads = Counter("raftkv.watch.history.reads", "{read}", "Reads of the store for watchers whose events were not in memory", "Steady growth: clients read more slowly than keys change, or reconnect all the time.");

    public static readonly MetricName Leases = Gauge(
        "raftkv.leases", "{lease}", "Leases in this node's memory; each counts once for every shard that has it or one of its keys",
        "Steady growth: a client leaks leases. `shardctl lease list` names their owners.");

    public static readonly MetricName LeaseLimit = Gauge(
        "raftkv.leases.limit", "{lease}", "This node's `maxLeasesPerNode`",
        "Less than twice the leases: the user who has most of them may be refused.");

    public static readonly MetricName SecurityAlarms = Gauge(
        "raftkv.security.alarms", "{alarm}", "Alarms of this kind that are raised", "Above 0: `shardctl status` and the log say what to do.", "raftkv.kind");
    public static readonly MetricName CertificateExpiry = Gauge(
        "raftkv.tls.certificate.remaining", "s", "Time until the certificate of this port expires", "Below some weeks: renew it.", Port);
    public static readonly MetricName FailedHandshakes = Counter(
        "raftkv.tls.handshakes.failed", "{handshake}", "Handshakes that failed, or whose certificate was refused", "Any growth: the log names address and reason.", Port);
    public static readonly MetricName PlainConnections = Gauge(
        "raftkv.tls.plain_connections", "{connection}", "Open connections without TLS to a port that has it", "Above 0: `--allow-insecure` is still needed.", Port);
    public static readonly MetricName PlainAllowed = Gauge(
        "raftkv.tls.plain_allowed", "", "1 while a port that has TLS also takes plain text, else 0", "1 after a move to TLS: restart the node without `--allow-insecure`.", Port);

    public static readonly MetricName Write = Seconds("raftkv.write.duration", "A put or delete that a client sent to this node, from its hand-over to consensus until its answer is written", "Slow: the stages below tell where the time goes.");
    public static readonly MetricName Persist = Seconds("raftkv.write.persist.duration", "A leader's batch of one shard, from its proposal until it is on this node's disk", "Slow: the disk is. Compare `raftkv.log.sync.duration`.");
    public static readonly MetricName Commit = Seconds(
        "raftkv.write.commit.duration", "The same batch, from then until a majority has it; about 0 when the others were faster", "Slow: the network is, or the disks of the other nodes are.");
    public static readonly MetricName Apply = Seconds("raftkv.write.apply.duration", "A leader's run of entries of one shard, from committed until it is in the store", "Slow: the processor is busy, or RocksDB waits for its disk.");
    public static readonly MetricName Reply = Seconds("raftkv.write.reply.duration", "A put or delete of a shard that this node leads, from applied until its answer is written", "Slow: the processor is busy, or clients read slowly.");

    public static readonly MetricName SyncTime = Seconds("raftkv.log.sync.duration", "Syncs of the raft log's disk", "Above some ten milliseconds: every write waits for it. Use a faster disk, or one that is not shared.");
    public static readonly MetricName Syncs = Counter("raftkv.log.syncs", "{sync}", "Syncs of the raft log's files and directory", "Judge it with the time that each takes.");
    public static readonly MetricName LogWritten = Counter("raftkv.log.written", "By", "Bytes written to the raft log, with padding and the zeros that are written ahead", "Near what the disk can write: spread the leaderships or the shards.");
    public static readonly MetricName LogSize = Gauge("raftkv.log.size", "By", "Size of the raft log's files, without the spare ones", "Above the budget for long: a shard's log cannot be cut. Look for replicas that are stopped or far behind in /v1/status.");
    public static readonly MetricName LogBudget = Gauge("raftkv.log.budget", "By", "The size that the raft log should stay within", "It is there to compare the size with.");

    public static readonly MetricName StoreSize = Gauge("raftkv.store.size", "By", "Size of the table files of all shards on this node", "Grows without end: more data is stored than goes. See `raftkv.disk.free`.");
    public static readonly MetricName StoreLive = Gauge("raftkv.store.live", "By", "About how much of them is rows that no newer row replaces", "Much less than the size for long: compactions do not keep up with the writes.");
    public static readonly MetricName StoreMemory = Gauge("raftkv.store.memory", "By", "Memory for rows that are in no file yet", "Grows without end: the disk does not keep up.");
    public static readonly MetricName DiskFree = Gauge("raftkv.disk.free", "By", "Free space for this process on the disk of the data directory", "Near the floor: delete data, or give the node a larger disk.");
    public static readonly MetricName DiskFloor = Gauge("raftkv.disk.floor", "By", "The free space below which this node refuses puts for the shards that it leads", "Set it with `--min-free-disk-bytes` and `--min-free-disk-percent`.");
    public static readonly MetricName DiskFull = Gauge("raftkv.disk.full", "", "1 while the disk is below its floor, else 0", "1: free some space at once. The node hands its shards over, and refuses puts for those that nobody can take.");
    public static readonly MetricName DiskStalled = Gauge("raftkv.disk.stalled", "", "1 while a write of the raft log takes so long that this node leads nothing, else 0", "1: the disk hangs. Replace it, or find out what else uses it.");
    public static readonly MetricName ReplicasStopped = Gauge("raftkv.replicas.stopped", "{replica}", "Replicas that this node has stopped because their stores are damaged, until they are replaced", "Above 0: the disk returns wrong data. `stopped` in /v1/status names the shards and files.");

    public static readonly MetricName Groups = Gauge("raftkv.groups", "{group}", "Raft groups on this node, one for each shard that it has a replica of", "`candidate` for longer than an election: these shards have no leader. See /readyz.", Asleep, Role);
    public static readonly MetricName LeaderChanges = Counter("raftkv.group.leader_changes", "{change}", "How often a replica here learned of another leader", "Steady growth: elections follow each other. Look for slow disks, a slow network or a busy processor.");
    public static readonly MetricName RoleChanges = Counter("raftkv.group.role_changes", "{change}", "How often a replica here took a role", "As above. /debug/groups/{id} tells the reason of each change.", Role);

    public static readonly MetricName QueueLength = Gauge("raftkv.pump.queue.length", "{item}", "What waits for each of the node's four threads: step (consensus), persist (raft log), apply (stores), snapshot", "Grows: this thread is the bottleneck.", Pump);
    public static readonly MetricName QueueSize = Gauge("raftkv.pump.queue.size", "By", "Bytes of what waits", "As above. When a queue is full, clients get 429 `overloaded`.", Pump);
    public static readonly MetricName ApplyStalled = Gauge(
        "raftkv.apply.stalled", "", "1 while APPLY has been at one entry or read for more than 5 s, else 0",
        "1: this node applies and reads nothing. The log and /readyz name shard and index. If the disk is well, please report it.");
    public static readonly MetricName FramesDropped = Counter("raftkv.pump.frames.dropped", "{frame}", "Frames from peers that found a full queue, or that were not valid", "Steady growth: the node does not keep up with its peers.");

    public static readonly MetricName SnapshotsSent = Counter("raftkv.snapshots.sent", "{snapshot}", "Snapshots that followers have installed from here", "Steady growth: followers fall too far behind. Raise `--catch-up-entries`, or find out why they are slow.");
    public static readonly MetricName SnapshotsInstalled = Counter("raftkv.snapshots.installed", "{snapshot}", "Snapshots that this node has installed", "As above; here this node is the slow one.");
    public static readonly MetricName SnapshotsFailed = Counter("raftkv.snapshots.failed", "{snapshot}", "Snapshots that were not installed in the end, sent or received", "Steady growth: the log names the reason.");
    public static readonly MetricName SnapshotsWaiting = Gauge("raftkv.snapshots.waiting", "{snapshot}", "Snapshots offered to this node that wait for free space on its disk", "Above 0 for long: free some space. Until then these replicas do not catch up.");

    public static readonly MetricName ControllerMajority = Gauge(
        "raftkv.controller.has_majority", "", "1 while this node hears a majority of the controller's voters, else 0",
        "0 on all nodes: nothing is repaired, moved or split, and with one sequence of revisions nothing is written. Bring a node back. 0 on one node: it is cut off.");
    public static readonly MetricName Frozen = Gauge(
        "raftkv.recovery.frozen", "", "1 while a recovery has frozen this node, else 0",
        "1: the node serves nothing. Repeat `shardctl recover apply`, or end it with `shardctl recover abort`.");
    public static readonly MetricName OtherReleases = Gauge(
        "raftkv.peers.other_release", "{node}", "Members that run another release than this node",
        "Above 0 after an upgrade: a node still runs the old build. `shardctl status` names it.");

    public static readonly MetricName SequenceQuestions = Counter(
        "raftkv.sequence.questions", "{question}", "Questions of this node to the sequencer. One serves all writes and reads that wait",
        "None while clients write: the sequencer does not answer. `shardctl status` says why.");
    public static readonly MetricName SequenceEntries = Counter(
        "raftkv.sequence.entries", "{entry}", "Entries of the shards led here that have got their revisions from the sequencer",
        "Few for each question under load: the node leads few shards, or its clients are few.");
    public static readonly MetricName SequenceFills = Counter(
        "raftkv.sequence.fills", "{entry}", "Empty entries that let reads go on in a shard whose last revision was never written",
        "Steady growth: the sequencer or the shards change their leaders all the time.");
    public static readonly MetricName SequenceWait = Gauge(
        "raftkv.sequence.wait", "s", "For how long calls of this node have waited for the sequencer, in whole seconds",
        "2 or more: its writes stand still. See that the controller has a leader, and that this node reaches it.");
    public static readonly MetricName StuckTransactions = Gauge(
        "raftkv.transactions.stuck", "{transaction}", "Transactions over shards that a shard led here has held for more than two seconds",
        "Above 0: their keys are locked, and watches over the shard wait. `shardctl status` says for what.");

    public static readonly MetricName ClusterNodes = Gauge(
        "raftkv.cluster.nodes", "{node}", "Members by health: up, suspect or down", "Any that is not up: see `shardctl node list`.", "raftkv.health");
    public static readonly MetricName ClusterShards = Gauge(
        "raftkv.cluster.shards", "{shard}", "Shards that own keys", "Fast growth: `max-shard-size` or `split-load` is too low. Shards never merge.");
    public static readonly MetricName ClusterLeaderless = Gauge(
        "raftkv.cluster.shards.leaderless", "{shard}", "Shards that no node reports to lead",
        "Above 0 for longer than an election: their keys are not served. `shardctl why shard` says why.");
    public static readonly MetricName ClusterMissingVoters = Gauge(
        "raftkv.cluster.shards.missing_voters", "{shard}", "Shards with fewer voters than they should have; shard 0 counts too",
        "Above 0 for long: no node can take the missing replicas. Add one.");
    public static readonly MetricName ClusterDegraded = Gauge(
        "raftkv.cluster.shards.degraded", "{shard}", "Shards that miss a voter, or have one that is stopped or on a node that is not up",
        "Above 0: they survive fewer failures than they should. `shardctl status` says why.");
    public static readonly MetricName ClusterReplicas = Gauge(
        "raftkv.cluster.replicas", "{replica}", "The setting `replicas`", "Below 3 with three nodes or more: `shardctl config set replicas=3`.");
    public static readonly MetricName ClusterOperations = Gauge(
        "raftkv.cluster.operations.open", "{operation}", "Moves, splits, drains and removals that have not ended",
        "Above 0 for hours: `shardctl op list` says what they wait for.");
    public static readonly MetricName ClusterMismatched = Gauge(
        "raftkv.cluster.shards.mismatched", "{shard}", "Shards whose replicas have differed within the last day, or still wait for an operator",
        "Above 0: a disk, memory or a bug has changed data. If `shardctl status` names the shard, choose a replica with `shardctl shard trust`.");

    public static readonly MetricName BackupAge = Gauge(
        "raftkv.backup.age", "s", "Age of the newest restorable point that `shardctl backup` has reported to any node",
        "Above what you may lose, or absent: see the output of `shardctl backup run`.");
    public static readonly MetricName ClusterAlarms = Gauge(
        "raftkv.cluster.alarms", "{alarm}", "Alarms that clients of etcd's API have raised",
        "Above 0: puts are refused. See `etcdctl alarm list`, and end them with `etcdctl alarm disarm`.");
    public static readonly MetricName ClusterLag = Gauge(
        "raftkv.cluster.lag", "{entry}", "The most committed entries that any replica lacks",
        "Steady growth: a node is slow or away. `shardctl node list` names it.");

    public static readonly MetricName EtcdHasLeader = Gauge(
        "etcd.server.has_leader", "", "1 while every shard with a voter on this node knows a leader, else 0", "0: see /readyz.");
    public static readonly MetricName EtcdIsLeader = Gauge("etcd.server.is_leader", "", "1 while this node leads a shard, else 0", AsEtcd);
    public static readonly MetricName EtcdLeaderChanges = Counter(
        "etcd.server.leader_changes_seen", "{change}", "How often a replica here learned of another leader; shard 0 does not count",
        "With several shards one lost node counts once for each shard that it led, and so does the balance. Raise etcd's threshold.");
    public static readonly MetricName EtcdProposalsFailed = Counter(
        "etcd.server.proposals_failed", "{request}", "Writes over gRPC, and puts, deletes and transactions over HTTP, that found no leader, capacity or time",
        "Steady growth: see `raftkv.server.request.duration` by status.");
    public static readonly MetricName EtcdQuota = Gauge(
        "etcd.server.quota_backend_bytes", "By", "The size that the stores will have when the disk reaches its floor", "It falls when others fill the disk.");
    public static readonly MetricName EtcdSize = Gauge(
        "etcd.mvcc.db.total_size_in_bytes", "By", "`raftkv.store.size` and `raftkv.store.memory` together", "Near the quota: see `raftkv.disk.free`.");
    public static readonly MetricName EtcdSizeInUse = Gauge(
        "etcd.mvcc.db.total_size_in_use_in_bytes", "By", "`raftkv.store.live` and `raftkv.store.memory` together", "See `raftkv.store.live`.");
    public static readonly MetricName EtcdSync = Seconds("etcd.disk.wal_fsync_duration", "The same as `raftkv.log.sync.duration`", AsEtcd);
    public static readonly MetricName EtcdCommit = Seconds(
        "etcd.disk.backend_commit_duration", "The same as `raftkv.write.apply.duration`: only leaders measure it, and it holds no sync", AsEtcd);
    public static readonly MetricName EtcdRoundTrip = Seconds(
        "etcd.network.peer_round_trip_time", "Round trips of heartbeats, by the member's id; none with members of release 1.1",
        "Slow: the network is, or one of the two nodes lacks processor time.", Member);
    public static readonly MetricName EtcdSendFailures = Counter(
        "etcd.network.peer_sent_failures", "{frame}", "Heartbeats that could not be sent, by the member's id", "Steady growth: the member is away.", Member);
    public static readonly MetricName GrpcHandled = Counter(
        "grpc.server.handled", "{request}", "Calls of etcd's API over gRPC that have ended; only in /metrics", AsEtcd,
        "grpc_code", "grpc_method", "grpc_service", "grpc_type");
    public static readonly MetricName GrpcHandling = Seconds(
        "grpc.server.handling", "How long these calls took; only in /metrics", AsEtcd, "grpc_method", "grpc_service", "grpc_type");

    public static readonly MetricName ProcessCpu = Counter("process.cpu", "s", "Processor time, user and system", "See `dotnet.process.cpu.time`.");
    public static readonly MetricName ProcessResident = Gauge("process.resident_memory", "By", "Resident memory", "See `dotnet.process.memory.working_set`.");
    public static readonly MetricName ProcessVirtual = Gauge(
        "process.virtual_memory", "By", "Address space", "Hundreds of GiB are normal: .NET reserves them for its heap.");
    public static readonly MetricName ProcessOpenFiles = Gauge("process.open_fds", "{file}", "Open files and sockets", "Near the limit: raise it, and restart.");
    public static readonly MetricName ProcessMaxFiles = Gauge("process.max_fds", "{file}", "The limit of open files", "Set it with `ulimit -n`.");
    public static readonly MetricName ProcessStart = Gauge("process.start_time", "s", "When the process started, in Unix time", "It changes: the node has restarted.");

    /// <summary>.NET's own, in the order of its documentation. .NET makes their instruments, not this node.</summary>
    private static readonly MetricName[] s_runtime =
    [
        Counter("dotnet.process.cpu.time", "s", "Processor time of the process", "Near all processors all the time: the node needs more of them, or fewer leaderships.", "cpu.mode"),
        Gauge("dotnet.process.memory.working_set", "By", "Memory of the process", "Near the machine's memory: the node will be killed. Lower `--max-value-bytes`, or give it more."),
        Gauge("dotnet.process.cpu.count", "{cpu}", "Processors that the process may use", "Fewer than you gave it: look at its cgroup."),
        Counter("dotnet.gc.collections", "{collection}", "Garbage collections", "Judge it by the time they take.", "gc.heap.generation"),
        Counter("dotnet.gc.heap.total_allocated", "By", "Bytes allocated on the managed heap since the start", "Of use when you compare two versions under the same load."),
        Gauge("dotnet.gc.last_collection.memory.committed_size", "By", "Memory that the managed heap holds", "Grows without end: please report it."),
        Gauge("dotnet.gc.last_collection.heap.size", "By", "Size of the managed heap after the last collection", "As above.", "gc.heap.generation"),
        Gauge("dotnet.gc.last_collection.heap.fragmentation.size", "By", "How much of that is gaps", "As above.", "gc.heap.generation"),
        Counter("dotnet.gc.pause.time", "s", "How long garbage collections have stopped the process", "More than a few percent of the time: requests wait for it. Give the node more memory."),
        Counter("dotnet.jit.compiled_il.size", "By", "Code compiled while the process runs", "Grows in the first minutes only."),
        Counter("dotnet.jit.compiled_methods", "{method}", "Methods compiled while the process runs", "As above."),
        Counter("dotnet.jit.compilation.time", "s", "Time that this took", "As above."),
        Counter("dotnet.monitor.lock_contentions", "{contention}", "How often a thread had to wait for a lock", "Of use to developers."),
        Gauge("dotnet.thread_pool.thread.count", "{thread}", "Threads of the pool that serves requests", "Grows for minutes: something blocks them. Please report it."),
        Counter("dotnet.thread_pool.work_item.count", "{work_item}", "Work items that the pool has done", "Of use to developers."),
        Gauge("dotnet.thread_pool.queue.length", "{work_item}", "Work items that wait for the pool", "Above some hundred for long: the processor is too busy."),
        Gauge("dotnet.timer.count", "{timer}", "Timers that run", "Of use to developers."),
        Gauge("dotnet.assembly.count", "{assembly}", "Assemblies that are loaded", "Of use to developers."),
        Counter("dotnet.exceptions", "{exception}", "Exceptions that were thrown; most are clients and peers that go away", "Many of one kind: the log says more.", "error.type"),
    ];

    public static IReadOnlyList<MetricSection> Sections { get; } =
    [
        new("Requests", [Requests, DirectRequests, Connections, ConnectionsRefused, OpenStreams, UntakenBytes, SlowClients, Watchers, WatchHistoryReads]),
        new("Leases", [Leases, LeaseLimit]),
        new("Security", [SecurityAlarms, CertificateExpiry, FailedHandshakes, PlainConnections, PlainAllowed]),
        new("Writes, stage by stage", [Write, Persist, Commit, Apply, Reply]),
        new("The raft log", [SyncTime, Syncs, LogWritten, LogSize, LogBudget]),
        new("Stores and disk", [StoreSize, StoreLive, StoreMemory, DiskFree, DiskFloor, DiskFull, DiskStalled, ReplicasStopped]),
        new("Shards and their leaders", [Groups, LeaderChanges, RoleChanges]),
        new("The cluster, as each node sees it", [ControllerMajority, Frozen, OtherReleases]),
        new("One sequence of revisions", [SequenceQuestions, SequenceEntries, SequenceFills, SequenceWait, StuckTransactions]),
        new(
            "The cluster, on the controller's leader only",
            [ClusterNodes, ClusterShards, ClusterLeaderless, ClusterMissingVoters, ClusterDegraded, ClusterReplicas, ClusterOperations, ClusterLag, ClusterAlarms,
                ClusterMismatched]),
        new("Backups", [BackupAge]),
        new("Queues", [QueueLength, QueueSize, ApplyStalled, FramesDropped]),
        new("Snapshots", [SnapshotsSent, SnapshotsInstalled, SnapshotsFailed, SnapshotsWaiting]),
        new("Links between nodes", TransportMetricTable.All),
        new(
            "Under etcd's names",
            [
                EtcdHasLeader, EtcdIsLeader, EtcdLeaderChanges, EtcdProposalsFailed, EtcdQuota, EtcdSize, EtcdSizeInUse, EtcdSync, EtcdCommit,
                EtcdRoundTrip, EtcdSendFailures, GrpcHandled, GrpcHandling,
            ]),
        new("The process", [ProcessCpu, ProcessResident, ProcessVirtual, ProcessOpenFiles, ProcessMaxFiles, ProcessStart]),
        new("The .NET runtime", s_runtime),
    ];

    private static MetricName Seconds(string name, string description, string whenBad, params string[] attributes) => new(name, MetricType.Histogram, "s", description, whenBad, attributes);

    private static MetricName Counter(string name, string unit, string description, string whenBad, params string[] attributes) => new(name, MetricType.Counter, unit, description, whenBad, attributes);

    private static MetricName Gauge(string name, string unit, string description, string whenBad, params string[] attributes) => new(name, MetricType.Gauge, unit, description, whenBad, attributes);
}
