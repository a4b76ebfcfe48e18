using System.Buffers;
using RaftKv.Controller;
using RaftKv.Kv;
using RaftKv.MultiRaft;
using RaftKv.MultiRaft.Ports;
using RaftKv.MultiRaft.Wire;
using RaftKv.Raft;
using RaftKv.RaftLog;

namespace RaftKv.Simulator;

/// <summary>
/// One node: the production pumps, log, row layout and router, on a simulated disk, clock and network. Pumps run when the
/// scheduler says so; what a thread would do in between, other events do.
/// </summary>
internal sealed partial class SimNode : IPeerLinks
{
    private const ulong ClusterId = 0xC1;
    private const long FreeDiskFloorBytes = 1_000_000;
    private readonly World _world;
    private readonly SplitMix _random;
    private SimDisk _disk;
    private SimDisk _metaDisk;
    private SimShardStores _stores;
    private PeerDisks? _peerDisks;
    private NodeLives? _lives;
    private ulong _diskId;
    private readonly List<DurabilityOracle> _lostDisks = [];

    /// <summary>Where the log has rotted, until a start has shown whether that matters.</summary>
    private (string Name, long Offset)? _rot;
    private readonly bool[] _isScheduled = new bool[4];
    private long _life;
    private bool _isDead;
    private long _pausedUntil;
    private long _slowUntil;
    private long _nextWriteHangs;
    private long _fullUntil;
    private long _tickScheduledFor;
    private long? _readClockAt;
    private long _snapshotsScheduledFor;

    public SimNode(World world, int index, SplitMix random)
    {
        _world = world;
        Index = index;
        Name = $"n{index + 1}";
        Id = new NodeId(Contracts.NodeIdentity.IdOf(Name));
        _random = random;
        LivesOracle = new LivesOracle(world, this);
        (_disk, _metaDisk, _stores, _diskId) = NewDisks();
        int spread = world.Options.ClockRateSpreadPerMille;
        _clockPerMille = _ownClockPerMille = 1000 + (spread == 0 ? 0 : random.Below(2 * spread + 1) - spread);
        _clockAt = 1_000_000 + random.Below(1_000_000_000);
        _isFounder = index < world.Options.Nodes - world.Options.Spares;
        (IsOutside, _saved) = (!_isFounder, world.Cluster?.Initial);
        if (_isFounder && world.Options.IsUpgraded) Protocol = Hello.OldestProtocol;
        if (_isFounder && world.Options.HasRelease11) Protocol = Hello.ControllerProtocol;
        if (_isFounder && world.Options.HasRelease12) Protocol = Hello.BudgetProtocol;
        if (Protocol < Hello.NewestProtocol) world.After(1 + random.Fork(9).Below(world.Options.DurationMicros / 2), Upgrade);
    }

    /// <summary>The nodes' wall clocks agree, as they do in a cluster that is run well. Those of clients may be wrong.</summary>
    private sealed class WallClock(World world) : TimeProvider
    {
        public override DateTimeOffset GetUtcNow() => DateTimeOffset.FromUnixTimeMilliseconds(world.WallMillis);
    }

    private enum Pump
    {
        Step,
        Persist,
        Apply,
        Snapshot,
    }

    public int Index { get; }

    public string Name { get; }

    public NodeId Id { get; }

    /// <summary>Null while the process is down.</summary>
    public MultiRaftHost? Host { get; private set; }

    public ulong BootId { get; private set; }

    public DurabilityOracle Durability { get; private set; } = new();

    /// <summary>Of its present disk.</summary>
    public LivesOracle LivesOracle { get; private set; }

    /// <summary>Whether the node holds the entry durably, or did before its disk was taken away: then its acknowledgement counted.</summary>
    public bool HasHeld(GroupId group, LogIndex index, Term term) => Durability.Holds(group, index, term) || _lostDisks.Exists(lost => lost.Holds(group, index, term));

    /// <summary>Client calls under way at this node.</summary>
    public List<SimCall> Calls { get; } = [];

    public bool IsRunning => Host is not null;

    /// <summary>It speaks protocol 1 only, and must never have to apply an entry that a newer release has written by new rules.</summary>
    public bool IsOfFirstRelease => Protocol == Hello.OldestProtocol;

    /// <summary>The newest that its release speaks.</summary>
    public ushort Protocol { get; private set; } = Hello.NewestProtocol;

    public bool IsPaused => _world.Now < _pausedUntil;

    /// <summary>It runs, and no fault holds up its process, its disk or its clock.</summary>
    public bool IsWell => IsWellButForSpace && FullSince is null;

    public bool IsWellButForSpace => IsRunning && !IsPaused && _world.Now >= _slowUntil && _nextWriteHangs == 0 && _clockPerMille == _ownClockPerMille;

    /// <summary>Since when its disk has been below the floor, and it knew; null while there is room.</summary>
    public long? FullSince { get; private set; }

    public void Start()
    {
        if (_isDead || IsOutside) return;
        Invariant.Holds(!IsRunning);
        _life++;
        BootId = _random.Next() | 1;
        Array.Clear(_isScheduled);
        // Now and then a node dies while it is being born.
        if (_life == 1 && _random.Chance(100_000)) _disk.CrashAfterOperations = (int)_random.Below(12);
        _tickScheduledFor = _snapshotsScheduledFor = 0;
        try
        {
            SegmentedRaftLog log = SegmentedRaftLog.Open(_disk, new RaftLogOptions { SegmentBytes = _world.Options.SegmentBytes, ZeroAheadBytes = 16 * 1024, BudgetBytes = _world.Options.LogBudgetSegments * _world.Options.SegmentBytes }, _random.Next(), out RecoveredLog recovered);
            if (LivesOracle.PutBack is not null) Durability = DurabilityOracle.Of(recovered);
            ObservedLog observed = new(log, Durability, LivesOracle);
            Durability.CheckRecovered(Name, recovered);
            if (TryCarryOut(observed, recovered))
            {
                Start();
                return;
            }

            if (recovered.Identity is null) recovered = BeBorn(observed);
            if (_rot is not null) Settle(isRefused: false);
            _peerDisks = PeerDisks.Open(_metaDisk);
            _lives = Protocol < Hello.BudgetProtocol ? null : LivesOf(log);
            StartHost(observed, recovered);
        }
        catch (LogCorruptException corrupt) when (_rot is { } rot)
        {
            _world.Trace(() => $"{Name} refuses to start: {corrupt.Message}");
            Invariant.Holds(corrupt.File == rot.Name && corrupt.Offset <= rot.Offset, $"{Name}: what has rotted is {rot.Name} at offset {rot.Offset}, what is told of is {corrupt.File} at {corrupt.Offset}");
            Settle(isRefused: true);
        }
        catch (Exception crash) when (crash is SimulatedCrashException or DiskFailedException)
        {
            _world.Trace(() => $"{Name} crashes at start: {crash.Message}");
            Host = null;
            Down(cutPower: _random.Chance(500_000));
            _world.After(1_000 + _random.Below(500_000), () => { if (!IsRunning) Start(); });
        }
    }

    /// <summary>The node is stopped, and comes back with the newest release; or it is down, and will.</summary>
    private void Upgrade()
    {
        _world.Trace(() => $"{Name} is upgraded");
        bool wasRunning = IsRunning;
        Crash(cutPower: false);
        Protocol = Hello.NewestProtocol;
        if (wasRunning) Start();
    }

    /// <summary>The process dies. With the power cut, the disk forgets what was not synced.</summary>
    public void Crash(bool cutPower)
    {
        if (!IsRunning) return;
        _world.Trace(() => $"{Name} {(cutPower ? "loses power" : "is killed")}");
        if (cutPower && Host!.LogWriter.HasWork) TearTheBatchBeingWritten();
        _world.CountSnapshots(Host!.Snapshots.Installed);
        Host = null;
        _readClockAt = null;
        Down(cutPower);
        if (!cutPower) _world.Network.TellConnections(this, isUp: false);
        foreach (SimCall call in Calls) call.OnConnectionLost();
        Calls.Clear();
    }

    /// <summary>SIGTERM: the node gives away what it leads, and then ends; it comes back after a while.</summary>
    public void Stop(long restartAfter)
    {
        if (!IsRunning) return;
        _world.Trace(() => $"{Name} is asked to stop");
        long life = _life;
        Host!.Worker.PostCompletion((Action<long>)(now => Host.Worker.BeginHandOver(now, () => _world.After(1, () =>
        {
            if (life != _life) return;
            Crash(cutPower: false);
            _world.After(restartAfter, () => { if (!IsRunning) Start(); });
        }))));
    }

    /// <summary>An operator asks for every leadership of this node to be handed to whoever takes over soonest.</summary>
    public void TransferLeaderships()
    {
        if (!IsRunning) return;
        _world.Trace(() => $"{Name} is asked to hand over");
        Host!.Worker.PostCompletion((Action<long>)(now =>
        {
            foreach (RaftGroup group in Host.Worker.Groups) Host.Worker.TryTransfer(now, group.Group, default, new Nobody());
        }));
    }

    /// <summary>Every peer has met this node, and would know another disk of its.</summary>
    public bool IsKnownToAll => _world.Nodes.All(peer => peer == this || (peer._peerDisks?.Knows(Id) ?? false));

    /// <summary>The disk is replaced by an empty one, and the node starts as if for the first time.</summary>
    public void Wipe()
    {
        ReplaceDisk();
        Start();
    }

    private void ReplaceDisk()
    {
        Crash(cutPower: true);
        _world.Trace(() => $"{Name} loses its disk");
        (_disk, _metaDisk, _stores, _diskId) = NewDisks();
        (FullSince, _note, _prepared) = (null, Controller.RecoveryNote.None, null);
        _lostDisks.Add(Durability);
        Durability = new DurabilityOracle();
        LivesOracle = new LivesOracle(_world, this);
    }

    /// <summary>Null if it does not run.</summary>
    public DiskCopy? CopyDisks() =>
        IsRunning ? new DiskCopy(LivesOracle, LivesOracle.Batches, _disk.Copy(), _metaDisk.Copy(), _stores.Copy(), _saved) : null;

    /// <summary>
    /// Starts the node on an older copy. It exchanges hellos, but no frames and no calls: nothing is promised of a copy that nobody notices.
    /// </summary>
    public void PutBack(DiskCopy copy)
    {
        Crash(cutPower: true);
        _world.Trace(() => $"{Name} gets an older copy of its disk");
        _lostDisks.Add(Durability);
        (_disk, _metaDisk, _stores, _saved, LivesOracle.PutBack) = (copy.Log, copy.Meta, copy.Stores, copy.State, copy);
        Start();
    }

    /// <summary>Dead for good: nothing starts it again.</summary>
    public void Die()
    {
        Crash(cutPower: true);
        _isDead = true;
    }

    /// <summary>The process stops running for a while; its clock and the world go on.</summary>
    public void PauseFor(long micros)
    {
        _world.Trace(() => $"{Name} is paused for {micros} µs");
        _pausedUntil = Math.Max(_pausedUntil, _world.Now + micros);
    }

    public void SlowDiskFor(long micros) => _slowUntil = Math.Max(_slowUntil, _world.Now + micros);

    /// <summary>The next write of the log takes that long.</summary>
    public void HangDiskFor(long micros) => _nextWriteHangs = micros;

    public SimShardStores Stores => _stores;

    public bool TryRot(SplitMix chance) => _stores.TryRot(chance);

    /// <summary>A bit of its log flips: under the running process, or while it is down. Or the newest segment is gone when it comes back.</summary>
    public bool TryRotLog(SplitMix chance)
    {
        if (!IsRunning && chance.Chance(200_000) && _disk.TryLoseNewestSegment() is { } lost)
        {
            _world.Trace(() => $"{Name}: {lost} is lost");
            _rot = (lost, 0);
            return true;
        }

        if (_disk.TryRot(chance) is not { } rot) return false;
        _world.Trace(() => $"{Name}: {rot.Name} rots at offset {rot.Offset}");
        _rot = rot;
        return true;
    }

    public bool HasRottenLog => _rot is not null;

    public bool IsStopped(GroupId group) => Host is { } host && host.Worker.Stopped.Any(stopped => stopped.Group == group);

    /// <summary>Others fill its disk, for a while or until it is emptied.</summary>
    public void FillDiskFor(long micros)
    {
        _fullUntil = Math.Max(_fullUntil, _world.Now + micros);
        _world.Etcd.MayBeShortened |= _world.Cluster is not null;
        if (FullSince is null) SetFree(_random.Below(FreeDiskFloorBytes));
        _world.After(micros, () => { if (_world.Now >= _fullUntil) EmptyDisk(); });
    }

    public void EmptyDisk()
    {
        _fullUntil = 0;
        if (FullSince is not null) SetFree(long.MaxValue);
    }

    public void FailNextSync() => _disk.FailNextSync = true;

    public void CrashInNextDiskOperations(int operations) => _disk.CrashAfterOperations = operations;

    public RaftGroup? Group(GroupId group) => Host?.Worker.Find(group);

    /// <inheritdoc/>
    public SendStatus Send(NodeId to, ReadOnlySpan<byte> frame)
    {
        if (LivesOracle.PutBack is not null) return SendStatus.Unreachable;
        byte[] bytes = frame.ToArray();
        LivesOracle.OnSent(bytes);
        return _world.Network.Send(this, to, bytes);
    }

    /// <inheritdoc/>
    public void SendBulk(NodeId to, ReadOnlySpan<byte> frame) => Send(to, frame);

    /// <inheritdoc/>
    public IReadOnlyCollection<NodeId> Nodes =>
        [.. ((Known ?? _world.Cluster?.Initial)?.Members.Where(node => !node.IsLost).Select(node => node.Id) ?? _world.Nodes.Select(node => node.Id)).Where(id => id != Id)];

    /// <inheritdoc/>
    public ulong BootIdOf(NodeId node) => _world.NodeOf(node).BootId;

    /// <inheritdoc/>
    public ushort ProtocolOf(NodeId node) => Math.Min(Protocol, _world.NodeOf(node).Protocol);

    /// <summary>A frame arrives, perhaps damaged: the production codec decides.</summary>
    public void Deliver(SimNode from, byte[] frame)
    {
        // Both ends of a connection must have accepted each other.
        if (!IsRunning || !ShakesHandsWith(from) || !ComparesLivesWith(from)) return;
        from.LivesOracle.OnDelivered(frame, this);
        bool isOfLostDisk = from.HasLostDisk && !HasLostDisk && _note.Stage == Controller.RecoveryStage.Done;
        Invariant.Holds(!isOfLostDisk, $"{Name} hears {from.Name}, which a recovery has given up");
        ReadOnlySequence<byte> bytes = new(frame);
        try
        {
            while (PeerFrame.TryRead(ref bytes, out FrameKind kind, out byte[] body))
            {
                _world.Cluster?.OnFrame(from, this, kind);
                Host!.Worker.OnFrame(from.Id, kind, body);
            }
        }
        catch (MalformedException)
        {
            _world.Network.Refused++; // A real link closes the connection; the next one is open at once.
        }
    }

    public void OnConnection(SimNode from, bool isUp)
    {
        if (!IsRunning || !ShakesHandsWith(from) || !ComparesLivesWith(from)) return;
        _world.Trace(() => $"{Name} has {(isUp ? "a" : "lost its")} connection from {from.Name}");
        Host!.Worker.OnConnection(from.Id, isUp ? from.BootId : 0);
    }

    /// <summary>A client's call arrives. False: connection refused.</summary>
    public bool TryCall(SimCall call)
    {
        if (!IsRunning || LivesOracle.PutBack is not null) return false;
        Calls.Add(call);
        if (!Host!.Worker.TryPost(call, call.Request.Length)) call.Refuse();
        return true;
    }

    private void SetFree(long bytes)
    {
        _disk.FreeBytes = bytes;
        _stores.RoomBytes = bytes - FreeDiskFloorBytes;
        FullSince = bytes < FreeDiskFloorBytes ? _world.Now : null;
        TellSpace();
    }

    /// <summary>
    /// A start has met the rot: it was refused, and the node stays down; or what had been promised was found, and so the rot lies where nothing counts.
    /// </summary>
    private void Settle(bool isRefused)
    {
        _rot = null;
        if (isRefused) _isDead = true;
        _world.OnRotSettled(this, isRefused);
    }

    /// <summary>What the shell does once a second.</summary>
    private void TellSpace() => Host?.Worker.PostCompletion(new DiskSpace(_disk.FreeBytes, FreeDiskFloorBytes));

    /// <summary>A world without a controller does not tell a starting node of its connections, and stores positions only with other records.</summary>
    private NodeLives LivesOf(SegmentedRaftLog log) => _world.Cluster is null
        ? new(_diskId, BootId, log.RecoveredLives, log.LastBatch) { AwaitPeersMicros = 0, SaveAfterMicros = long.MaxValue }
        : new(_diskId, BootId, log.RecoveredLives, log.LastBatch);

    /// <summary>Both ends tell back what they have seen of each other. False: nothing more passes to this node.</summary>
    private bool ComparesLivesWith(SimNode other)
    {
        if (other.IsRunning) HearHelloOf(other);
        if (other.IsRunning && IsRunning) other.HearHelloOf(this);
        return LivesOracle.PutBack is null;
    }

    private void HearHelloOf(SimNode other)
    {
        if (_lives is null) return;
        string? denial = _lives.Denial(other.Hello with { SeenPosition = other._lives?.PositionOf(Id) ?? default });
        LivesOracle.OnHello(other, denial);
        if (denial is null) return;
        _world.Trace(() => $"{Name} ends: {denial}");
        Die();
    }

    private bool Refuses(SimNode peer) => _peerDisks is { } disks && disks.Knows(peer.Id) && disks.Refusal(peer.Hello) is not null;

    private Hello Hello => new(Hello.OldestProtocol, Hello.NewestProtocol, ClusterId, 0, Id, _diskId, BootId, default, Name);

    private (SimDisk Log, SimDisk Meta, SimShardStores Stores, ulong Id) NewDisks() =>
        (new SimDisk(_random.Fork(2)), new SimDisk(_random.Fork(8)), new SimShardStores(_random.Fork(7), _world.Options.FlushChance, OnWritten), _random.Next() | 1);

    private void StartHost(IRaftLog log, RecoveredLog recovered)
    {
        SimOptions world = _world.Options;
        HostOptions options = new()
        {
            Node = Id,
            BootId = BootId,
            Seed = _random.Next(),
            HibernateAfterMicros = world.HibernateAfterMicros,
            MaxAppendBytes = world.MaxAppendBytes,
            MaxCachedBytes = world.MaxCachedBytes,
            MaxUncommittedBytes = world.MaxUncommittedBytes,
            SnapshotEntries = (ulong)world.SnapshotEntries,
            CatchUpEntries = (ulong)world.CatchUpEntries,
            SnapshotChunkBytes = world.SnapshotChunkBytes,
            SnapshotBytesPerSecond = world.SnapshotBytesPerSecond,
            PacedLag = world.PacedLag,
            ManyFollowers = world.ManyFollowers,
            HasLeases = world.HasLeases,
            Clock = () => Now,
            Lives = _lives,
        };
        KvStateMachines shards = new(_stores, World.Limits with { MaxEntryBytes = world.MaxEntryBytes }, world.VersionCacheBytes, world.HeldRowBytes)
        {
            Placement = world.Placement,
            ShortcutKeys = Index == 0 ? KvStateMachine.ShortcutKeys : world.ShortcutKeys, // Replicas must not differ by their caches.
        };
        NodeMachines machines = new(_stores, shards);
        Host = MultiRaftHost.Start(options, recovered, log, machines, this, Now);
        RouterOptions router = new(Name, BootId)
        {
            WallClock = new WallClock(_world),
            MaxKeyAheadMillis = World.Limits.MaxIdempotencyKeyAheadMillis,
            MaxLeases = _world.Options.HasSmallNode && Index == 0 ? 12 : World.Limits.MaxLeasesPerNode,
        };
        Connect(new Router(router, _world.Map, Host.Worker, this), machines);
        StartSurvivor(log);
        Host.Worker.OnWork = () => Schedule(Pump.Step);
        Host.LogWriter.OnWork = () => Schedule(Pump.Persist);
        Host.Applier.OnWork = () => Schedule(Pump.Apply);
        Host.Snapshots.OnWork = () => Schedule(Pump.Snapshot);
        if (FullSince is not null) TellSpace();
        _world.Safety.OnRestart(this);
        LivesOracle.OnStart(votesFrom: Now + (_lives?.AwaitPeersMicros ?? 0));
        _world.Trace(() => $"{Name} starts");
        _world.Network.TellConnections(this, isUp: true);
        if (_world.Cluster is not null) _world.Network.AcceptConnections(this);
        Schedule(Pump.Step);
    }

    /// <summary>The power fails in the middle of a write: the batch that waits gets as far into it as chance has it.</summary>
    private void TearTheBatchBeingWritten()
    {
        _disk.CrashAfterOperations = (int)_random.Below(4);
        try
        {
            Host!.LogWriter.RunOnce(Now);
        }
        catch (Exception crash) when (crash is SimulatedCrashException or DiskFailedException)
        {
            _world.Trace(() => $"{Name}: {crash.Message}");
        }
        catch (LogCorruptException) when (_rot is not null)
        {
            // The batch has met the rot while it carried records. The process ends either way.
        }
    }

    private void Down(bool cutPower)
    {
        _life++;
        _disk.CrashAfterOperations = -1;
        _disk.FailNextSync = false;
        _stores.Crash();
        foreach (SimNode peer in _world.Nodes) peer.LivesOracle.OnPeerDown(this);
        if (!cutPower) return;
        _disk.CutPower();
        _metaDisk.CutPower();
    }

    private void Schedule(Pump pump)
    {
        if (_isScheduled[(int)pump]) return;
        _isScheduled[(int)pump] = true;
        if (pump == Pump.Persist) Host!.LogWriter.Begin(Now);
        At(Delay(pump), pump);
    }

    private void At(long delay, Pump pump)
    {
        long life = _life;
        _world.After(delay, () =>
        {
            if (life == _life) Run(pump);
        });
    }

    private void Run(Pump pump)
    {
        if (IsPaused)
        {
            At(_pausedUntil - _world.Now, pump);
            return;
        }

        _isScheduled[(int)pump] = false;
        try
        {
            RunOnce(pump);
        }
        catch (Exception crash) when (crash is SimulatedCrashException or DiskFailedException)
        {
            _world.Trace(() => $"{Name}: {crash.Message}");
            Crash(cutPower: _random.Chance(500_000));
            _world.After(1_000 + _random.Below(2_000_000), () => { if (!IsRunning) Start(); });
        }
        catch (LogCorruptException corrupt) when (_rot is not null)
        {
            _world.Trace(() => $"{Name} stops: {corrupt.Message}");
            Crash(cutPower: false);
            Start();
        }
    }

    private void RunOnce(Pump pump)
    {
        switch (pump)
        {
            case Pump.Step:
                if (_world.Options.HasLeases && TryFallBehindTheClock()) break;
                Host!.Worker.RunOnce(_readClockAt ?? Now);
                _readClockAt = null;
                LivesOracle.AfterStep(Now);
                if (!_world.IsRecovered) _world.Safety.AfterStep(this);
                ScheduleTick();
                if (Host.Worker.HasWork) Schedule(Pump.Step);
                break;
            case Pump.Persist:
                Host!.LogWriter.RunOnce(Now);
                if (Host.LogWriter.HasWork) Schedule(Pump.Persist);
                break;
            case Pump.Apply:
                Host!.Applier.RunOnce();
                _world.AfterApply(this);
                foreach (IStateMachine machine in Protocol < Hello.NewestProtocol ? Host.Worker.Machines : [])
                    Invariant.Holds(machine.FeatureLevel <= FeatureLevel.Of(Protocol), $"{Name} speaks protocol {Protocol}, and has to apply feature level {machine.FeatureLevel}");
                if (Host.Applier.HasWork) Schedule(Pump.Apply);
                break;
            case Pump.Snapshot:
                Host!.Snapshots.RunOnce(Now);
                ScheduleSnapshotsDue();
                if (Host.Snapshots.HasWork) Schedule(Pump.Snapshot);
                break;
        }

        _world.Note((ulong)pump + 1, (ulong)Index);
    }

    /// <summary>STEP has taken its work and read the clock, and then its thread is not run for a while, nor is any other of the process: so it is with a machine that is suspended.</summary>
    private bool TryFallBehindTheClock()
    {
        if (_readClockAt is not null || _world.IsQuiet || !_random.Chance(_world.Options.StaleClockChance)) return false;
        Host!.Worker.TakeWork();
        _readClockAt = Now;
        PauseFor(_random.Below(1_500_000));
        Schedule(Pump.Step);
        return true;
    }

    /// <summary>Wakes STEP for its next tick, by this node's clock; work that comes before does not wait for it.</summary>
    private void ScheduleTick()
    {
        long due = Host!.Worker.NextTickAt;
        if (due == _tickScheduledFor) return;
        _tickScheduledFor = due;
        long life = _life;
        _world.After(Math.Max(1, (due - Now) * 1000 / _clockPerMille + 1), () =>
        {
            if (life != _life) return;
            _tickScheduledFor = 0; // The clock may have slowed meanwhile: then this comes too early, and another must follow.
            Run(Pump.Step);
        });
    }

    private void ScheduleSnapshotsDue()
    {
        long due = Host!.Snapshots.NextDueAt;
        if (due == long.MaxValue || due == _snapshotsScheduledFor) return;
        _snapshotsScheduledFor = due;
        long life = _life;
        _world.After(Math.Max(1, (due - Now) * 1000 / _clockPerMille + 1), () =>
        {
            if (life != _life) return;
            _snapshotsScheduledFor = 0; // As with ticks: a clock that has slowed makes this come too early.
            Run(Pump.Snapshot);
        });
    }

    /// <summary>Whoever asked has gone.</summary>
    private sealed class Nobody : ITransferOwner
    {
        public void OnEnded(GroupId group, TransferResult result)
        {
        }
    }

    private long TakeHang()
    {
        long hang = _nextWriteHangs;
        _nextWriteHangs = 0;
        return hang;
    }

    private long Delay(Pump pump)
    {
        SimOptions options = _world.Options;
        return pump switch
        {
            Pump.Step => 1 + _random.Below(100),
            Pump.Persist => 1 + TakeHang() + _random.Below(2 * options.SyncMicros) + (_world.Now < _slowUntil || _random.Chance(options.SlowDiskChance) ? _random.Below(400_000) : 0),
            _ => 1 + _random.Below(2 * options.ApplyMicros),
        };
    }
}
