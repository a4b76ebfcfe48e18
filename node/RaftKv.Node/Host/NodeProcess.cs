using Microsoft.AspNetCore.Builder;
using Microsoft.Extensions.DependencyInjection;
using RaftKv.Contracts;
using RaftKv.Controller;
using RaftKv.Kv;
using RaftKv.MultiRaft;
using RaftKv.MultiRaft.Ports;
using RaftKv.Node.Cluster;
using RaftKv.Node.Native;
using RaftKv.Node.Options;
using RaftKv.Node.Security;
using RaftKv.Node.Services;
using RaftKv.Node.Sockets;
using RaftKv.Node.Storage;
using RaftKv.Node.Telemetry;
using RaftKv.Storage;
using RaftKv.Transport;

namespace RaftKv.Node.Host;

/// <summary>
/// A running node. It makes all parts in the order in which they depend on each other, and stops them in the reverse order.
/// </summary>
internal sealed partial class NodeProcess : IAsyncDisposable
{
    // These times have no options, but --time-scale-percent scales them too.
    private const int HibernateAfterMillis = 5_000;
    private const int DiskStallExitMillis = 20_000;
    private const int RetryMillis = 500;
    private const int LeaderlessMillis = 1_000;
    private const int AwaitPeersMillis = 1_000;

    /// <summary>
    /// How long a stopping node waits for STEP to begin transferring its leaderships. The transfers get their own time on top.
    /// </summary>
    private static readonly TimeSpan HandOverMargin = TimeSpan.FromSeconds(2);

    /// <summary>
    /// How many bytes of rows each shard buffers before it writes them to its store. That is a few hundred small rows, and fits into a
    /// processor's nearest caches.
    /// </summary>
    private const int HeldRowBytes = 64 * 1024;
    private static readonly TimeSpan HttpStopTimeout = TimeSpan.FromSeconds(3);

    private readonly DataDirectory _directory;
    private readonly RocksEnvironment _rocks;
    private readonly TimeSpan _handOverTimeout;
    private readonly KvStateMachines _shardMachines;
    private readonly MultiRaftHost _host;

    /// <summary>The STEP, PERSIST and APPLY threads (the pumps), and those for snapshots and prefetching.</summary>
    private readonly PumpThreads _pumps;

    private readonly DiskSpaceWatch _space;
    private readonly NodePeers _peers;
    private readonly MemoryLender _lender;
    private readonly NodeControl _control;
    private readonly NodeServices _services;
    private readonly DescriptorPlan _files;
    private readonly ResourcePlan _resources;
    private readonly NodeApis _apis;
    private readonly WebApplication _web;
    private readonly NodeMetrics _metrics;
    private readonly ClusterClock _clock = new(TimeProvider.System, static () => BootClock.NowMicros);
    private readonly PumpTelemetry _pumpTelemetry;
    private readonly Exporters _exporters;
    private readonly ILogger _logger;

    /// <summary>Builds the stores of the shards that a recovery creates.</summary>
    private readonly NewShards _newShards;

    /// <summary>Ends streams that would otherwise hold up the stop.</summary>
    private readonly CancellationTokenSource _stopping = new();

    /// <summary>The warning that the node has more shards than its open-file limit was planned for is logged only once.</summary>
    private bool _hasWarnedOfFewFiles;

    private NodeProcess(NodeStart start)
    {
        NodeOptions options = start.Options;
        BootedNode node = start.Node;
        ILoggerFactory loggers = start.Loggers;
        _directory = start.Directory;
        _rocks = start.Rocks;
        _newShards = start.NewShards;
        _files = start.Files;
        _resources = options.Resources;
        _logger = start.Logger;

        // Peer links and telemetry.
        _peers = new NodePeers(start, options.ScaledMicros(AwaitPeersMillis));
        long slowMicros = options.ScaledMicros(SlowCallLog.SlowMillis);
        _metrics = new NodeMetrics(new SlowCallLog(loggers.CreateLogger<SlowCallLog>(), slowMicros, static () => BootClock.NowMicros));
        _pumpTelemetry = new PumpTelemetry(_metrics, loggers.CreateLogger<PumpTelemetry>());
        _exporters = new(start.Identity.Name, NodeIdentity.FormatId(start.Identity.ClusterId), options.OtlpEndpoint, _metrics.Grpc);

        // The Raft groups, the router, the controller's agent, and the threads that run them.
        HostOptions hostOptions = CreateHostOptions(start);
        _handOverTimeout = HandOverTimeoutOf(hostOptions);
        _shardMachines = CreateShardMachines(start);
        NodeMachines machines = new(start.Stores, _shardMachines);
        _host = MultiRaftHost.Start(hostOptions, node.Recovered, node.Log, machines, _peers.Links, BootClock.NowMicros);
        RouterOptions routerOptions = RouterOptionsOf(options, start.Identity, start.BootId, _clock.ForKeys) with
        {
            Waits = _metrics.Waits,
            OnForwardWaited = _metrics.SlowCalls.OnForwardWaited,
        };
        Router router = new(routerOptions, node.Map, _host.Worker, _peers.Links);
        _lender = router.Pool.Lender;

        // Each new cluster state goes first to the guard, which marks the data directory against older releases once an upgrade is final,
        // and then to OnState.
        Action<ClusterState> guardRollback = new RollbackGuard(_directory, start.Node.State.Version).OnState;
        _control = new NodeControl(start, _peers, _host, machines, router, _clock, guardRollback + OnState);
        _pumps = new PumpThreads(_host, router.Pool.MakeRoom!);
        _space = new DiskSpaceWatch(_directory.Path, options.Limits, _host.Worker, loggers.CreateLogger<DiskSpaceWatch>());
        ConnectionGate gate = new(_files.Connections);
        _metrics.Watch(_host, node.Log, node.LogDisk, _pumpTelemetry, _rocks, _space, gate);

        // The services, with their memory budgets, metrics and alarms.
        _services = new NodeServices(start, _peers, _host, _control, _space, _metrics, _exporters, _clock, _stopping.Token);
        MemoryPlan plan = _resources.Memory;
        ClientBudgets clients = new(_resources, router.Pool)
        {
            Input = new InputBudget(plan.UnreadInputBytes, plan.StreamWindowBytes, _lender, plan.GuaranteedInputLoanBytes),
        };

        // The lender lends memory to holders such as streams, and takes it from the shards' caches first. STEP resizes those.
        _lender.OnCachesChanged = () => _host.Worker.PostCompletion((Action<long>)(_ => ResizeCaches()));
        RegisterServiceMetrics(start, clients);
        NodeLimits.AddAlarms(start.Alarms, _services, router, gate, clients);
        MemoryMeter memory = new(_resources.Memory, _host, router, _peers.Links, _rocks, _pumpTelemetry, gate, clients, () =>
            _services.Watches.Count
        );
        _metrics.Watch(memory, router.Pool);
        start.Alarms.Add(() => NodeLimits.AlarmsOfReplicas(memory.CountReplicas(), _resources.Memory.Replicas));
        _services.Monitoring.Overviews.Memory = memory;

        // The APIs and the web server.
        _apis = new NodeApis(start, _peers, _control, _services, _metrics, _clock, _stopping.Token);
        _web = WebHost.Build(
            start.Ports,
            _services.Limits,
            _resources,
            clients,
            _apis.Http,
            _apis.Grpc,
            _apis.Direct,
            new PeerConnectionHandler(_peers.Links),
            gate,
            loggers
        );
        ReportStart(start);
    }

    /// <summary>The stored name, which may differ from the option: see <see cref="StoredNames"/>.</summary>
    public string Name => _peers.Hello.Name;

    /// <summary>Completes when this node learns that it was removed from its cluster.</summary>
    public Task Removed => _peers.Membership.Removed;

    /// <inheritdoc cref="NodeView.FirstReady"/>
    public Task FirstReady => _services.View.FirstReady;

    /// <inheritdoc cref="Recoveries.Ordered"/>
    public Task Ordered => _services.Recoveries.Ordered;

    /// <summary>
    /// Recovers what the directory holds, and starts. Throws what <see cref="NodeBoot.RunAsync"/> throws; then everything is closed again
    /// except the ports.
    /// </summary>
    public static async Task<NodeProcess> StartAsync(
        NodeOptions options,
        DescriptorPlan files,
        BoundPorts ports,
        DataDirectory directory,
        Joiner? joiner,
        AuditLog? auditLog,
        SecurityAlarms alarms,
        ILoggerFactory loggers,
        LogSwitch levels
    )
    {
        ResourcePlan plan = options.Resources;
        MemoryPlan memory = plan.Memory;
        long memtableBytes = Math.Min(memory.MemtableBytes, options.Disk.MaxMemtableBytes(options.Limits));
        RocksEnvironment rocks = new(memory.BlockCacheBytes, memtableBytes, plan.CompactionThreads) { PacksIndexes = plan.IsScarce };
        RocksStoreOptions sizes = options.Disk.Stores.FittedTo(memtableBytes, files.InitialStores);
        RocksShardStores stores = new(directory.Shards, rocks, sizes with { MaxOpenFiles = files.TableFilesPerStore }, options.Limits);
        NewShards newShards = new(new RocksShardStores(directory.Recovering, rocks, sizes, options.Limits), Limits.Default);
        ILogger<NodeProcess> logger = loggers.CreateLogger<NodeProcess>();
        BootedNode node = await NodeBoot.RunAsync(options, files, ports, directory, stores, newShards, joiner, logger);
        NodeProcess process = new(
            new NodeStart(options, files, ports, directory, rocks, node, stores, newShards, auditLog, alarms, loggers, levels, logger)
        );
        process._pumps.Start();
        process._peers.Links.Start();

        // Requests wait for this task, so that their Date headers have the cluster's time.
        process._apis.Date.Known = process.AwaitClocksAsync(BootClock.NowMicros + options.ScaledMicros(AwaitPeersMillis));
        await process._web.StartAsync();

        // These run in the background. They create a token key after a restore, forget former passwords when their time is up, replace the
        // token key when a node leaves, and apply the cluster settings among the options.
        _ = process._control.Security.Users.MakeMissingKeyAsync(process._stopping.Token);
        _ = process._control.Security.Users.EndFormerPasswordsAsync(process._stopping.Token);
        _ = process._control.Security.Users.FollowMembersAsync(node.Identity.DiskId, process._stopping.Token);
        _ = process._services.Settings.ApplyAsync(process._stopping.Token);
        return process;
    }

    /// <summary>
    /// Keeps serving for the delay, while clients move to other nodes. The drain during the stop itself is so short that it reaches only
    /// clients that send many requests a second.
    /// </summary>
    public Task SendClientsAwayAsync(TimeSpan delay)
    {
        _apis.Http.BeginDrain();
        return Task.WhenAny(Removed, Task.Delay(delay));
    }

    /// <summary>
    /// Stops the node. It first transfers its leaderships, while it still serves and forwards requests. It then stops the parts in the
    /// order of the write path, so that requests in flight can finish. Finally, it flushes the stores and saves their key counts.
    /// </summary>
    public async ValueTask DisposeAsync()
    {
        await HandOverAsync();
        await _apis.Http.DrainAsync();
        await _stopping.CancelAsync();
        await _services.Locks.AwaitWithdrawalsAsync();
        using (CancellationTokenSource deadline = new(HttpStopTimeout))
            await _web.StopAsync(deadline.Token);
        _services.Recoveries.Dispose();
        _newShards.Dispose();
        await _services.Monitoring.DisposeAsync();
        await _peers.Links.DisposeAsync();
        _pumps.Stop();

        // Save the log positions last heard from the peers, by which a peer can detect that it runs on an old copy of its disk.
        _host.LogWriter.SaveLives(BootClock.NowMicros);
        _web.Services.GetRequiredService<LoopTransport>().Dispose();
        await _peers.Keeper.DisposeAsync();
        await _control.Security.DisposeAsync();
        foreach (KvStateMachine machine in _host.Machines.OfType<KvStateMachine>())
            FlushUnlessDamaged(machine);
        foreach (KvStateMachine machine in _host.Machines.OfType<KvStateMachine>())
            SaveCounts(machine);
        _exporters.Dispose();
        _metrics.Dispose();
        await _space.DisposeAsync();
        await _pumpTelemetry.DisposeAsync();
        _host.Dispose();
        _rocks.Dispose();

        // This deletes the file with the process ID.
        _directory.MoveOut();
        _stopping.Dispose();
        Stopped();
    }

    private HostOptions CreateHostOptions(NodeStart start) =>
        HostOptionsOf(start.Options, start.Identity, start.BootId) with
        {
            Observer = _pumpTelemetry,
            HasLeases = start.Node.Map.LeaseReads,
            Lives = _peers.Lives,
            ClusterClock = _clock,
        };

    private KvStateMachines CreateShardMachines(NodeStart start)
    {
        long cacheBytes = VersionCacheShare(start.Node.Recovered.Groups.Count(group => !group.Group.IsController));
        return new(start.Stores, Limits.Default, cacheBytes, HeldRowBytes) { VersionCacheGrowth = _resources.Memory.VersionCacheGrowth };
    }

    private void RegisterServiceMetrics(NodeStart start, ClientBudgets clients)
    {
        NodeView view = _services.View;
        Watches watches = _services.Watches;
        Router router = _control.Router;
        _metrics.Watch(_control.Controller, () => view.PeersOfOtherRelease);
        _metrics.Watch(() => watches.Count, () => watches.HistoryReads, () => watches.UnsentBytes);
        _metrics.Watch(clients);
        _metrics.Watch(_peers.Links, node => _control.Controller.State.MemberIdOf(node));
        _metrics.Watch(_clock, _control.Controller);
        _metrics.Watch(_peers.Membership);
        _metrics.WatchLeases(() => router.Tables.LeaseRows, _services.Limits.MaxLeasesPerNode);
        _metrics.WatchBackups(() => _services.Monitoring.Backup.AgeMillis / 1000, view.Backups);
        _metrics.Watch(start.Ports.Tls, start.Alarms);
        _metrics.Watch(router.Sequence.Counts);
    }

    private void ReportStart(NodeStart start)
    {
        DiskIdentity identity = start.Identity;
        BoundPorts ports = start.Ports;
        int wantedConnections = start.Options.Limits.MaxConnections;
        if (_files.Connections < wantedConnections)
            FewConnections(_files.Connections, wantedConnections, _files.Limit);
        Starts(
            identity.Name,
            NodeIdentity.FormatId(identity.ClusterId),
            ReleaseNames.Own,
            _host.Machines.OfType<KvStateMachine>().Count(),
            string.Join(", ", ports.Clients.Where(port => !port.IsForMonitoring).Select(port => port.Address)),
            ports.Peer.ToString()
        );
        ProcessMemory.Report(start.Options, _logger);
        OwnFacts.WarnIfUnreachable(start.Node.Own, ports.Peer, _logger);
    }

    /// <summary>
    /// Waits until a majority of nodes confirms the time, or until the deadline. A host often boots with a wrong clock, and its first
    /// responses must not pass that time on to clients.
    /// </summary>
    private async Task AwaitClocksAsync(long untilMicros)
    {
        while (!_clock.IsConfirmed && BootClock.NowMicros < untilMicros)
            await Task.Delay(5);
    }

    /// <summary>Returns each shard's equal share of the memory for caching its keys' versions.</summary>
    private long VersionCacheShare(int shards) => _resources.Memory.VersionCacheBytes / Math.Max(1, shards);

    /// <summary>
    /// Handles a new cluster state, on the STEP thread. Each move and split ends with a new state, so this is also where the node notices
    /// that its number of replicas has changed.
    /// </summary>
    private void OnState(ClusterState state)
    {
        _peers.Keeper.OnState(state);
        _peers.Membership.OnState(state);
        int shards = ResizeCaches();
        if (shards <= _files.Stores || _hasWarnedOfFewFiles)
            return;
        _hasWarnedOfFewFiles = true;
        _ = Task.Run(() => FewFiles(shards, _files.Limit, _files.Stores));
    }

    /// <summary>
    /// Divides the memory for caches among the shards, except for what is lent out. Returns the number of shards. Only STEP may call this.
    /// </summary>
    private int ResizeCaches()
    {
        int shards = _host.Machines.OfType<KvStateMachine>().Count();
        _shardMachines.ResizeCaches(_lender.Shrink(VersionCacheShare(shards)), _host.Worker);
        return shards;
    }

    /// <summary>A damaged store does not keep the others from being flushed. The next start stops its replica.</summary>
    private void FlushUnlessDamaged(KvStateMachine machine)
    {
        try
        {
            machine.Flush();
        }
        catch (StoreDamagedException damage)
        {
            NotFlushed(machine.Group.Value, damage.Message);
        }
    }

    private void SaveCounts(KvStateMachine machine)
    {
        try
        {
            machine.SaveCounts();
        }
        catch (Exception fault) when (fault is IOException or UnauthorizedAccessException)
        {
            CountsNotSaved(machine.Group.Value, fault.Message);
        }
    }

    /// <summary>Transfers this node's leaderships to other nodes. A node that is frozen for a recovery skips that.</summary>
    private async Task HandOverAsync()
    {
        TaskCompletionSource done = new(TaskCreationOptions.RunContinuationsAsynchronously);
        _host.Worker.PostCompletion(
            (Action<long>)(
                now =>
                {
                    if (_host.Worker.IsFrozen)
                        done.SetResult();
                    else
                        _host.Worker.BeginHandOver(now, done.SetResult);
                }
            )
        );
        try
        {
            await done.Task.WaitAsync(_handOverTimeout);
        }
        catch (TimeoutException)
        {
            HandOverLate(); // STEP hangs. The process must end all the same.
        }
    }

    internal static TimeSpan HandOverTimeoutOf(HostOptions host) => HandOverMargin + TimeSpan.FromMicroseconds(host.HandOverMicros);

    internal static HostOptions HostOptionsOf(NodeOptions options, DiskIdentity identity, ulong bootId) =>
        new()
        {
            Node = identity.Node,
            BootId = bootId,
            Seed = NodeBoot.RandomId(),
            TickMicros = options.ScaledMicros(options.TickMillis),
            HeartbeatIntervalMicros = options.ScaledMicros(options.HeartbeatMillis),
            ElectionTimeoutMicros = options.ScaledMicros(options.ElectionTimeoutMillis),
            ElectionDelayMicros =
                (OptionTable.ElectionPriority.Bounds.Max - options.ElectionPriority) * options.ScaledMicros(options.ElectionTimeoutMillis),
            Clock = static () => BootClock.NowMicros,
            HibernateAfterMicros = options.ScaledMicros(HibernateAfterMillis),
            DiskStallMicros = options.ScaledMicros(options.DiskStallTimeoutMillis),
            DiskStallExitMicros = options.ScaledMicros(Math.Max(DiskStallExitMillis, 2 * options.DiskStallTimeoutMillis)),
            MaxInFlightBytes = options.MaxInflightBytes,
            MaxInboxBytes = Math.Max(options.Resources.Memory.InboxBytes, options.MaxInflightBytes),
            MaxPersistQueueBytes = Math.Max(options.Resources.Memory.PumpQueueBytes, options.MaxInflightBytes),
            MaxBatchBytes = options.Resources.Memory.LogBatchBytes,
            PrefetchWorkers = options.Resources.Memory.PrefetchWorkers,
            WorkerScans = options.Resources.WorkerScans,
            MaxApplyQueueBytes = options.Resources.Memory.PumpQueueBytes,
            MaxWaitingEntryBytes = options.Resources.Memory.WaitingEntryBytes,
            SnapshotEntries = (ulong)options.SnapshotEntries,
            SnapshotBytes = options.SnapshotBytes,
            CatchUpEntries = (ulong)options.CatchUpEntries,
            MaxEntriesForAbsent = options.CatchUpEntries == 0 ? 0 : options.Resources.Memory.EntriesForAbsent,
            // A few of the largest values must always fit. Otherwise they could never be proposed.
            // MaxUnappliedBytes does not shrink: a follower must take all that a leader with more memory has left uncommitted.
            MaxUncommittedBytes = Math.Max(
                options.Resources.Memory.UncommittedBytes,
                Math.Max(4 * options.Limits.MaxValueBytes, 2 * options.Limits.MaxEtcdRequestBytes)
            ),
        };

    internal static RouterOptions RouterOptionsOf(NodeOptions options, DiskIdentity identity, ulong bootId, TimeProvider time) =>
        new(identity.Name, bootId)
        {
            WallClock = time,
            Pool = options.Resources.Memory.NewPool(
                new FreeHeap(options.Resources, new ManagedHeap(), TimeProvider.System).Has,
                new HeapMargin().MakeRoom
            ),
            MaxPreparedBytes = options.Resources.Memory.PreparedBytes,
            MaxKeyAheadMillis = options.Limits.MaxIdempotencyKeyAheadMillis,
            MaxCalls = options.Limits.MaxCallsAtOnce,
            MaxLeases = options.Limits.MaxLeasesPerNode,
            RetryMicros = options.ScaledMicros(RetryMillis),
            LeaderlessMicros = options.ScaledMicros(LeaderlessMillis),
        };

    [LoggerMessage(
        1,
        LogLevel.Information,
        "Node {Name} of cluster {Cluster}, release {Release}, is starting; shards: {Shards}; clients at {Client}, peers at {Peer}"
    )]
    private partial void Starts(string name, string cluster, string release, int shards, string client, string peer);

    [LoggerMessage(2, LogLevel.Information, "Stopped; the stores are flushed")]
    private partial void Stopped();

    [LoggerMessage(3, LogLevel.Warning, "Leadership was not transferred in time")]
    private partial void HandOverLate();

    [LoggerMessage(
        4,
        LogLevel.Warning,
        "Clients may have {Connections} connections at once, not {Asked}: this process may open {Limit} files only"
    )]
    private partial void FewConnections(int connections, int asked, long limit);

    [LoggerMessage(5, LogLevel.Error, "Shard {Shard}: not flushed, for its store is damaged: {Reason}")]
    private partial void NotFlushed(ulong shard, string reason);

    [LoggerMessage(9, LogLevel.Warning, "Shard {Shard}: its key counts were not saved, so its next count will scan: {Reason}")]
    private partial void CountsNotSaved(ulong shard, string reason);

    [LoggerMessage(
        6,
        LogLevel.Warning,
        "This node has {Shards} shards; its {Limit} files were planned for {Planned}: raise ulimit -n, and restart"
    )]
    private partial void FewFiles(int shards, long limit, int planned);
}
