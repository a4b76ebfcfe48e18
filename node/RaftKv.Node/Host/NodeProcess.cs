using Microsoft.AspNetCore.Builder;
using Microsoft.Extensions.DependencyInjection;
using RaftKv.Contracts;
using RaftKv.Controller;
using RaftKv.Kv;
using RaftKv.MultiRaft;
using RaftKv.MultiRaft.Ports;
using RaftKv.MultiRaft.Wire;
using RaftKv.Node.Calls;
using RaftKv.Node.Cluster;
using RaftKv.Node.Direct;
using RaftKv.Node.Etcd;
using RaftKv.Node.Http;
using RaftKv.Node.Native;
using RaftKv.Node.Options;
using RaftKv.Node.Security;
using RaftKv.Node.Services;
using RaftKv.Node.Sockets;
using RaftKv.Node.Storage;
using RaftKv.Node.Telemetry;
using RaftKv.Node.Web;
using RaftKv.Raft;
using RaftKv.RaftLog.Posix;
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

    /// <summary>How long a hand-over may wait until STEP begins it. The hand-over itself takes its own time.</summary>
    private static readonly TimeSpan HandOverMargin = TimeSpan.FromSeconds(2);

    /// <summary>Per shard. This holds some hundred small rows, and fits into the nearest caches of a processor.</summary>
    private const int HeldRowBytes = 64 * 1024;
    private static readonly TimeSpan HttpStopTimeout = TimeSpan.FromSeconds(3);

    private readonly DataDirectory _directory;
    private readonly RocksEnvironment _rocks;
    private readonly TimeSpan _handOverTimeout;
    private readonly KvStateMachines _shardMachines;
    private readonly MultiRaftHost _host;
    private readonly PumpThreads _pumps;
    private readonly DiskSpaceWatch _space;
    private readonly TcpPeerLinks _links;
    private readonly PeerMembership _membership;
    private readonly StateKeeper _keeper;
    private readonly NodeSecurity _security;
    private readonly NodeMonitoring _monitoring;
    private readonly DescriptorPlan _files;
    private readonly ResourcePlan _resources;
    private readonly HttpApi _api;
    private readonly WebApplication _web;
    private readonly NodeMetrics _metrics = new();
    private readonly ClusterClock _clock = new(TimeProvider.System, static () => BootClock.NowMicros);
    private readonly DateHeader _date;
    private readonly PumpTelemetry _pumpTelemetry;
    private readonly Exporters _exporters;
    private readonly ILogger _logger;
    private readonly Locks _locks;
    private readonly NewShards _newShards;
    private readonly Recoveries _recoveries;
    private readonly StartSettings _settings;
    private readonly NodeView _view;

    /// <summary>Ends streams that would otherwise hold up the stop.</summary>
    private readonly CancellationTokenSource _stopping = new();
    private bool _hasOutgrownFiles;

    private NodeProcess(
        NodeOptions options, DescriptorPlan files, BoundPorts ports, DataDirectory directory, RocksEnvironment rocks, BootedNode node,
        RocksShardStores stores, NewShards newShards, AuditLog? auditLog, SecurityAlarms alarms, ILoggerFactory loggers, LogSwitch levels)
    {
        _directory = directory;
        _rocks = rocks;
        _files = files;
        _resources = options.Resources;
        _logger = loggers.CreateLogger<NodeProcess>();
        DiskIdentity identity = node.Identity;
        ulong bootId = NodeBoot.RandomId();
        LateReceiver receiver = new();
        string clientUrl = OwnFacts.ShownUrlOf(options, ports.Client, node.Own.PeerAddress);
        Hello hello = new(
            Hello.OldestProtocol, Hello.NewestProtocol, identity.ClusterId, node.Map.Digest(), identity.Node, identity.DiskId, bootId, default,
            identity.Name, node.Own.ClientUrl)
        {
            PeerAddress = node.Own.PeerAddress,
            Release = Release.Own,
            HoldsUpgrade = options.HoldsUpgrade,
        };
        AddressBook addresses = new(node.Hints);
        AccessAgent? rights = null; // The links start when it is there.
        TransportOptions transport = ports.Tls.Transport with { Greeting = protocol => protocol >= Hello.BudgetProtocol ? rights!.Greeting() : [] };
        NodeLives lives = new(identity.DiskId, bootId, node.Log.RecoveredLives, node.Log.LastBatch)
        {
            AwaitPeersMicros = options.ScaledMicros(AwaitPeersMillis),
        };
        hello = hello with { History = lives.History };
        _membership = new PeerMembership(
            node, directory, PeerDisks.Open(PosixDisk.OpenDirectory(directory.Path)), lives, addresses,
            TimeSpan.FromMicroseconds(options.ScaledMicros(options.ElectionTimeoutMillis)));
        _keeper = new StateKeeper(node.State, state => directory.WriteState(state, identity.DiskId), loggers.CreateLogger<StateKeeper>());
        _links = new TcpPeerLinks(hello, [], receiver, loggers.CreateLogger<TcpPeerLinks>(), transport, membership: _membership);
        _pumpTelemetry = new PumpTelemetry(_metrics, loggers.CreateLogger<PumpTelemetry>());
        _exporters = new Exporters(identity.Name, NodeIdentity.FormatId(identity.ClusterId), options.OtlpEndpoint, _metrics.Grpc);
        HostOptions hostOptions = HostOptionsOf(options, identity, bootId) with
        {
            Observer = _pumpTelemetry,
            HasLeases = node.Map.LeaseReads,
            Lives = lives,
            ClusterClock = _clock,
        };
        _handOverTimeout = HandOverTimeoutOf(hostOptions);
        long cacheBytes = VersionCacheShare(node.Recovered.Groups.Count(group => !group.Group.IsController));
        _shardMachines = new KvStateMachines(stores, Limits.Default, cacheBytes, HeldRowBytes)
        {
            VersionCacheGrowth = _resources.VersionCacheGrowth,
        };
        NodeMachines machines = new(stores, _shardMachines);
        _host = MultiRaftHost.Start(hostOptions, node.Recovered, node.Log, machines, _links, BootClock.NowMicros);
        Router router = new(RouterOptionsOf(options, identity, bootId, _clock.ForKeys), node.Map, _host.Worker, _links);
        bool isBeforeUsers = !directory.HasAccess && node.State.Version < ClusterState.BudgetVersion;
        AgentOptions agentOptions = new(node.Own, bootId)
        {
            Pace = options.Pace,
            Limits = options.Limits,
            WallClock = _clock,
            Initial = node.Initial,
            HoldsUpgrade = options.HoldsUpgrade,
            OnState = OnState,
            Access = isBeforeUsers ? AccessState.Empty : directory.ReadAccess(),
            OnAccess = state => _security!.OnState(state),
        };
        ClusterAgent agent = new(agentOptions, node.State, router, _host.Worker, machines, _links);
        ControllerClient controller = new(agent, _host.Worker);
        rights = agent.Access;
        PeerPorts peerPorts = new(identity.Name, ports.Tls, controller, addresses);
        _security = new NodeSecurity(options, ports.Tls, alarms, auditLog, directory, rights, controller, peerPorts, _host.Worker, _logger);
        if (isBeforeUsers) _security.OnState(AccessState.Empty); // Saves it: after the upgrade, a start without a copy needs the controller.
        Access access = _security.Access;
        _host.Connect(agent, agent);
        Survivor survivor = new(node.Own, identity.ClusterId, _host.Worker, agent, node.Log, _newShards = newShards, directory.ReadRecovery(), directory.WriteRecovery);
        survivor.Follow();
        _membership.Connect(_links, new StateExchange(node, controller, transport), peerPorts);
        receiver.Target = _host.Worker;
        _pumps = new PumpThreads(_host);
        _space = new DiskSpaceWatch(directory.Path, options.Limits, _host.Worker, loggers.CreateLogger<DiskSpaceWatch>());
        ConnectionGate gate = new(files.Connections);
        _metrics.Watch(_host, node.Log, node.LogDisk, _pumpTelemetry, rocks, _space, gate);

        // The services.
        (Limits limits, string name, CancellationToken stopping) = (options.Limits with { MaxConnections = files.Connections }, identity.Name, _stopping.Token);
        RequestDispatcher dispatcher = new(name, limits, _host.Worker, _metrics);
        ShardResolver shards = new(router.Map);
        _settings = new StartSettings(options, controller, loggers.CreateLogger<StartSettings>());
        NodeView view = _view = new(
            identity, bootId, controller, addresses, _membership, clientUrl, node.Own, _host, router, _links,
            node.LogDisk, node.Log, _space, access, limits,
            new SecurityView(ports.Tls, alarms));
        (Keys keys, Lists lists) = (new(dispatcher, access, router.Map), new(dispatcher, access, shards));
        Transactions transactions = new(dispatcher, access, shards, controller);
        Leases leases = new(dispatcher, access, shards, new LeaseHomes(_host.Worker, router.Map));
        Renewals renewals = new(dispatcher, access, router.Map);
        Watches watches = new(dispatcher, access, shards, router.Map, WatchOptionsOf(options));
        _locks = new Locks(transactions, watches, leases, access, shards, limits, name, stopping);
        _monitoring = new NodeMonitoring(view, controller, _links, _metrics.Traffic, directory, access, _clock, _logger);
        receiver.Monitoring = _monitoring.Links;
        Backups backups =
            new(identity.ClusterId, dispatcher, access, controller, router.Map, _monitoring.Backup, _monitoring.Destinations, _clock);
        Administration administration = new(controller, dispatcher, access, router.Map, options.ReplicatesEverywhere);
        Maintenance maintenance = new(dispatcher, access, shards, view, rocks, stopping);
        Diagnostics diagnostics = new(view, _host.Worker, access, options, levels, _exporters.Scrape, loggers.CreateLogger<Diagnostics>());
        LastReady lastReady = new(directory.Path);
        _ = lastReady.RunAsync(view.IsInServiceAsync, _clock, stopping);
        _recoveries = new Recoveries(survivor, view, lastReady, access, loggers.CreateLogger<Recoveries>());
        ClientBudgets clients = new(limits, _resources);
        _metrics.Watch(controller, () => view.PeersOfOtherRelease);
        _metrics.Watch(() => watches.Count, () => watches.HistoryReads, () => watches.UnsentBytes);
        _metrics.Watch(clients);
        _metrics.Watch(_clock, controller);
        _metrics.Watch(_membership);
        _metrics.WatchLeases(() => router.Tables.LeaseRows, limits.MaxLeasesPerNode);
        _metrics.WatchBackups(() => _monitoring.Backup.AgeMillis / 1000, view.Backups);
        _metrics.Watch(ports.Tls, alarms);
        _metrics.Watch(router.Sequence.Counts);

        // The ways in.
        _date = new DateHeader(_clock.ForKeys);
        (BodyReader bodies, KvAnswers answers) = (new(limits), new(name, router.Map));
        EtcdHeaders headers = new(identity, router.Map, new ClusterTerm(controller, hello, _links));
        KvCalls etcdKv = new(keys, transactions, lists, leases, headers, limits);
        LeaderMonitor leader = new(() => router.HasNoLeader, () => view.HasBeenReady);
        TimeSpan leaderInterval = TimeSpan.FromMicroseconds(options.ScaledMicros(LeaderMonitor.CheckMillis));
        _ = leader.RunAsync(() => view.WhyNotReadyAsync(limits.DefaultDeadlineMillis), leaderInterval, stopping);
        EtcdMethods methods = new(
            limits, etcdKv, new(headers, view, administration, access), new(headers, view, maintenance, administration, access),
            new(headers, _security.Users, _security.Logins), WatchCall.Of(headers, watches, options.StopNotifiesAllWatchers),
            new(headers, leases, renewals), new(headers, _locks, etcdKv),
            new(headers, new(backups, access, shards, directory.Path, limits), access, TimeSpan.FromMicroseconds(options.ScaledMicros(SnapshotCall.PatienceMillis))), leader);
        GrpcApi grpc = new(methods, new HealthCalls(view, limits, stopping), access);
        ClusterIdentity cluster = new(
            identity.ClusterId, () => controller.State, id => id == identity.Node ? identity.DiskId : _membership.DiskOf(id));
        _api = new HttpApi(
            kv: new(keys, bodies, answers, limits), batch: new(keys, bodies, limits), txn: new(transactions, bodies, answers, limits),
            list: new(lists, answers, cluster, limits), watch: new(watches, cluster, limits, name, stopping),
            leases: new(leases, renewals, bodies, limits),
            locks: new(_locks, bodies, limits, name, stopping), backup: new(backups, bodies, limits), recovery: new(_recoveries, bodies, limits),
            date: _date, shards: new(view, limits), transfer: new(administration, bodies, answers, limits),
            admin: new(administration, bodies, limits), users: new(_security.Users, _security.Logins, bodies, limits),
            node: new(view, _monitoring.Overviews, diagnostics, access, bodies, limits), probes: new(view, limits), grpc, new JsonGateway(methods, bodies),
            new CrossOrigin(options.AllowedOrigins), new Authentication(access, _security.Logins), new(_metrics, loggers.CreateLogger<RequestTelemetry>()), name, loggers.CreateLogger<HttpApi>());
        DirectApi? direct = options.DirectPath
            ? new(keys, access, answers, etcdKv, _metrics, limits, name, _date, () => !_api.WantsAll && !router.HasNoLeader)
            : null;
        _web = WebHost.Build(ports, limits, _resources, clients, _api, grpc, direct, new PeerConnectionHandler(_links), gate, loggers);
        if (files.Connections < options.Limits.MaxConnections) FewConnections(files.Connections, options.Limits.MaxConnections, files.Limit);
        Starts(
            identity.Name, NodeIdentity.FormatId(identity.ClusterId), Release.Own, _host.Machines.OfType<KvStateMachine>().Count(),
            string.Join(", ", ports.Clients.Where(port => !port.IsForMonitoring).Select(port => port.Address)), ports.Peer.ToString());
        ProcessMemory.Report(options, _logger);
        OwnFacts.WarnIfUnreachable(node.Own, ports.Peer, _logger);
    }

    /// <summary>Completes when this node learns that it was removed from its cluster.</summary>
    public Task Removed => _membership.Removed;

    /// <inheritdoc cref="Recoveries.Ordered"/>
    public Task Ordered => _recoveries.Ordered;

    /// <summary>
    /// Recovers what the directory holds, and starts. Throws what <see cref="NodeBoot.RunAsync"/> throws; then everything is closed again
    /// except the ports.
    /// </summary>
    public static async Task<NodeProcess> StartAsync(
        NodeOptions options, DescriptorPlan files, BoundPorts ports, DataDirectory directory, Joiner? joiner,
        AuditLog? auditLog, SecurityAlarms alarms, ILoggerFactory loggers, LogSwitch levels)
    {
        ResourcePlan plan = options.Resources;
        RocksEnvironment rocks = new(plan.BlockCacheBytes, plan.MemtableBytes, plan.CompactionThreads) { PacksIndexes = plan.IsScarce };
        RocksShardStores stores = new(directory.Shards, rocks, RocksStoreOptions.Default with { MaxOpenFiles = files.TableFilesPerStore }, options.Limits);
        NewShards newShards = new(new RocksShardStores(directory.Recovering, rocks, RocksStoreOptions.Default, options.Limits), Limits.Default);
        BootedNode node = await NodeBoot.RunAsync(options, files, ports, directory, stores, newShards, joiner);
        NodeProcess process = new(options, files, ports, directory, rocks, node, stores, newShards, auditLog, alarms, loggers, levels);
        process._pumps.Start();
        process._links.Start();
        process._date.Known = process.AwaitClocksAsync(BootClock.NowMicros + options.ScaledMicros(AwaitPeersMillis));
        await process._web.StartAsync();
        _ = process._security.Users.MakeMissingKeyAsync(process._stopping.Token);
        _ = process._settings.ApplyAsync(process._stopping.Token);
        _ = SystemdNotice.SendWhenReadyAsync(process._view, process._logger, process._stopping.Token);
        return process;
    }

    /// <summary>Serves on while clients move away. The stop itself waits only for those that ask many times a second.</summary>
    public Task SendClientsAwayAsync(TimeSpan delay)
    {
        _api.BeginDrain();
        return Task.WhenAny(Removed, Task.Delay(delay));
    }

    /// <summary>
    /// First gives its leaderships away, while it still serves and forwards. Then stops the parts in the order of the write path, so that
    /// requests under way are finished. At last flushes the stores.
    /// </summary>
    public async ValueTask DisposeAsync()
    {
        await HandOverAsync();
        await _api.DrainAsync();
        await _stopping.CancelAsync();
        await _locks.AwaitWithdrawalsAsync();
        using (CancellationTokenSource deadline = new(HttpStopTimeout)) await _web.StopAsync(deadline.Token);
        _recoveries.Dispose();
        _newShards.Dispose();
        await _monitoring.DisposeAsync();
        await _links.DisposeAsync();
        _pumps.Stop();
        _host.LogWriter.SaveLives(BootClock.NowMicros);
        _web.Services.GetRequiredService<LoopTransport>().Dispose();
        await _keeper.DisposeAsync();
        await _security.DisposeAsync();
        foreach (KvStateMachine machine in _host.Machines.OfType<KvStateMachine>()) FlushUnlessDamaged(machine);
        _exporters.Dispose();
        _metrics.Dispose();
        await _space.DisposeAsync();
        await _pumpTelemetry.DisposeAsync();
        _host.Dispose();
        _rocks.Dispose();
        _directory.MoveOut();
        _stopping.Dispose();
        Stopped();
    }

    /// <summary>A host often boots with a wrong clock, and its first responses must not pass that time on to clients.</summary>
    private async Task AwaitClocksAsync(long untilMicros)
    {
        while (_clock.AwaitsPeers && BootClock.NowMicros < untilMicros) await Task.Delay(5);
    }

    private long VersionCacheShare(int shards) => _resources.VersionCacheBytes / Math.Max(1, shards);

    /// <summary>On the STEP thread. Each move and split ends with a new state, so this also sees replicas come and go.</summary>
    private void OnState(ClusterState state)
    {
        _keeper.OnState(state);
        _membership.OnState(state);
        KvStateMachine[] shards = [.. _host.Machines.OfType<KvStateMachine>()];
        long share = VersionCacheShare(shards.Length);
        _shardMachines.VersionCacheBytes = share; // A snapshot opens a new machine, and changes no state of the cluster.
        foreach (KvStateMachine shard in shards) shard.ResizeVersionCache(share);
        if (shards.Length <= _files.Stores || _hasOutgrownFiles) return;
        _hasOutgrownFiles = true;
        _ = Task.Run(() => FewFiles(shards.Length, _files.Limit, _files.Stores));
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

    private async Task HandOverAsync()
    {
        TaskCompletionSource done = new(TaskCreationOptions.RunContinuationsAsynchronously);
        _host.Worker.PostCompletion((Action<long>)(now =>
        {
            if (_host.Worker.IsFrozen) done.SetResult();
            else _host.Worker.BeginHandOver(now, done.SetResult);
        }));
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

    internal static HostOptions HostOptionsOf(NodeOptions options, DiskIdentity identity, ulong bootId) => new()
    {
        Node = identity.Node,
        BootId = bootId,
        Seed = NodeBoot.RandomId(),
        TickMicros = options.ScaledMicros(options.TickMillis),
        HeartbeatIntervalMicros = options.ScaledMicros(options.HeartbeatMillis),
        ElectionTimeoutMicros = options.ScaledMicros(options.ElectionTimeoutMillis),
        ElectionDelayMicros = (OptionTable.ElectionPriority.Bounds.Max - options.ElectionPriority) * options.ScaledMicros(options.ElectionTimeoutMillis),
        Clock = static () => BootClock.NowMicros,
        HibernateAfterMicros = options.ScaledMicros(HibernateAfterMillis),
        DiskStallMicros = options.ScaledMicros(options.DiskStallTimeoutMillis),
        DiskStallExitMicros = options.ScaledMicros(Math.Max(DiskStallExitMillis, 2 * options.DiskStallTimeoutMillis)),
        MaxInFlightBytes = options.MaxInflightBytes,
        MaxInboxBytes = options.Resources.Scaled(64 * Limits.Mebi, floor: 16 * Limits.Mebi),
        MaxPersistQueueBytes = Math.Max(options.Resources.Scaled(32 * Limits.Mebi, floor: 8 * Limits.Mebi), options.MaxInflightBytes),
        MaxBatchBytes = options.Resources.Scaled(16 * Limits.Mebi, floor: 4 * Limits.Mebi),
        MaxApplyQueueBytes = options.Resources.Scaled(32 * Limits.Mebi, floor: 8 * Limits.Mebi),
        SnapshotEntries = (ulong)options.SnapshotEntries,
        SnapshotBytes = options.SnapshotBytes,
        CatchUpEntries = (ulong)options.CatchUpEntries,
        // A few of the largest values must always fit. Otherwise they could never be proposed.
        // MaxUnappliedBytes does not shrink: a follower must hold all that a leader with more memory has left uncommitted.
        MaxUncommittedBytes = Math.Max(
            (int)options.Resources.Scaled(16 * Limits.Mebi, floor: 4 * Limits.Mebi),
            Math.Max(4 * options.Limits.MaxValueBytes, 2 * options.Limits.MaxEtcdRequestBytes)),
    };

    /// <summary>Where elections take longer, a shard may be silent for longer before it counts as cut off.</summary>
    private static WatchOptions WatchOptionsOf(NodeOptions options) => new()
    {
        ConfirmMicros = Math.Max(new WatchOptions().ConfirmMicros, 6 * options.ScaledMicros(options.ElectionTimeoutMillis)),
        RecentBytes = options.Resources.Scaled(new WatchOptions().RecentBytes, floor: 4 * Limits.Mebi),
        UnsentBytes = WatchOptions.UnsentBytesOf(options.Limits),
    };

    internal static RouterOptions RouterOptionsOf(NodeOptions options, DiskIdentity identity, ulong bootId, TimeProvider time) => new(
        identity.Name, bootId)
    {
        WallClock = time,
        MaxKeyAheadMillis = options.Limits.MaxIdempotencyKeyAheadMillis,
        MaxCalls = options.Limits.MaxCallsAtOnce,
        MaxCallBytes = options.Limits.MaxCallBytes,
        MaxLeases = options.Limits.MaxLeasesPerNode,
        RetryMicros = options.ScaledMicros(RetryMillis),
        LeaderlessMicros = options.ScaledMicros(LeaderlessMillis),
    };

    [LoggerMessage(1, LogLevel.Information, "Node {Name} of cluster {Cluster}, release {Release}, starts with {Shards} shards; clients at {Client}, peers at {Peer}")]
    private partial void Starts(string name, string cluster, string release, int shards, string client, string peer);

    [LoggerMessage(2, LogLevel.Information, "Stopped; the stores are flushed")]
    private partial void Stopped();

    [LoggerMessage(3, LogLevel.Warning, "Leaderships were not handed over in time")]
    private partial void HandOverLate();

    [LoggerMessage(4, LogLevel.Warning, "Clients may have {Connections} connections at once, not {Asked}: this process may open {Limit} files only")]
    private partial void FewConnections(int connections, int asked, long limit);

    [LoggerMessage(5, LogLevel.Error, "Shard {Shard}: not flushed, for its store is damaged: {Reason}")]
    private partial void NotFlushed(ulong shard, string reason);

    [LoggerMessage(
        6, LogLevel.Warning, "This node has {Shards} shards; its {Limit} files were planned for {Planned}: raise ulimit -n, and restart")]
    private partial void FewFiles(int shards, long limit, int planned);

    /// <summary>
    /// The links are made before the pumps that receive their frames. <see cref="Target"/> is set before the peer port is served, so no
    /// frame comes too early.
    /// </summary>
    private sealed class LateReceiver : IPeerReceiver
    {
        public GroupWorker? Target { get; set; }

        public MonitoringLinks? Monitoring { get; set; }

        /// <inheritdoc/>
        public void OnFrame(NodeId from, FrameKind kind, byte[] body)
        {
            if (kind == FrameKind.Monitoring) Monitoring!.OnFrame(from, body);
            else Target!.OnFrame(from, kind, body);
        }

        /// <inheritdoc/>
        public void OnConnection(NodeId peer, ulong bootId) => Target!.OnConnection(peer, bootId);
    }
}
