using RaftKv.Contracts;
using RaftKv.MultiRaft;
using RaftKv.MultiRaft.Flow;
using RaftKv.Raft;

namespace RaftKv.Kv;

/// <summary>Says what <see cref="RequestRunner"/> has done with a request.</summary>
internal enum RunStatus
{
    /// <summary>
    /// The request is running, and the attempt will be told how it ends. A write or a transfer may take effect from now on.
    /// </summary>
    Begun,

    /// <summary>The attempt has been ended with an error, and nothing was appended.</summary>
    Refused,

    /// <summary>No local replica can run the request. Nothing has happened, and the attempt will not be called back.</summary>
    NotHere,

    /// <summary>The local leader is transferring its leadership and takes no writes. The attempt will not be called back.</summary>
    HandingOver,

    /// <summary>The write waits for a quota check, a link, a lock, a merge or its revision. The attempt will be told when it is appended.</summary>
    Waiting,
}

/// <summary>
/// Starts a read, write or leadership transfer on a local replica. This node's own calls and forwarded requests both go through here.
/// </summary>
/// <remarks>Only the STEP thread may use this class. It is on the hot path.</remarks>
internal sealed class RequestRunner(ServingContext context, Timeouts timeouts, IRevisionGate gate, TableBudget tables)
{
    public const string Busy = "the leader has too much waiting to be committed";
    public const string InboxFull = "too much waits for the shard's leader";

    private readonly GroupWorker _worker = context.Worker;
    private readonly LockWaits _lockWaits = new(context.NodeName, timeouts, context.Worker);
    private readonly PacedWrites _paced = new(context.NodeName, timeouts, context.Worker);
    private readonly LinkWaits _linkWaits = new(context.NodeName, context.Worker);

    /// <summary>The free space on this node's disk. A leader refuses puts when too little is left.</summary>
    public DiskSpace Space { get; set; } = DiskSpace.Plenty;

    public QuotaGate Quotas { get; } = new(context);

    /// <summary>Whether any write waits for a link, a lock or a merge.</summary>
    public bool HoldsWrites => !_lockWaits.IsEmpty || _paced.HasWaiting || !_linkWaits.IsEmpty;

    private string NodeName => context.NodeName;

    /// <summary>Tells whether a full queue of the leader has refused a request. Older releases mark that only by these texts.</summary>
    public static bool IsBusy(KvResponse answer) => answer.Error == ErrorCode.Overloaded && answer.Detail is Busy or InboxFull;

    public void OnTick(long now)
    {
        context.Claims.OnTick(now);
        context.Probe.OnTick(now);
        _linkWaits.OnTick(now);
    }

    public void OnTurn(long now)
    {
        _paced.OnTurn(now);
        _lockWaits.OnTurn(now);
    }

    /// <param name="request">The encoded request, which nobody may change afterwards.</param>
    /// <param name="knownLevel">The newest feature level supported by the node that received the request from its client.</param>
    public RunStatus TryRun(
        long now, GroupId group, KvOperation operation, KvConsistency consistency, ReadOnlyMemory<byte> request, Attempt attempt,
        byte knownLevel = FeatureLevel.Newest)
    {
        RaftGroup? replica = _worker.Find(group);
        attempt.Operation = operation;
        if (operation == KvOperation.EtcdList && attempt.Barrier is { IsExact: true } && HasState(replica))
            attempt.BeginPiggybacks(now);
        if (attempt.Barrier is { } barrier) return TryReadAt(now, replica, barrier.Watermark, attempt);
        if (consistency == KvConsistency.Stale) return TryReadAsIs(now, replica, attempt);
        if (replica is not { Role: Role.Leader }) return RunStatus.NotHere;
        if (operation == KvOperation.Reach)
        {
            attempt.Barrier = new ReadBarrier(KvRequest.NumberOf(KvRequest.Decode(request)), 0, IsExact: false);
            return TryReadAt(now, replica, attempt.Barrier.Value.Watermark, attempt);
        }

        OperationInfo info = OperationInfo.Of(operation);
        if (info.IsWrite)
        {
            attempt.IsTxnStep = operation is KvOperation.Prepare or KvOperation.Finish or KvOperation.Resolve;
            attempt.ReportsCongestion = attempt.IsTxnStep || operation == KvOperation.Admit;
            if (attempt.ReportsCongestion) context.Probe.OnStep(now, group);
            return Quotas.LimitedPartOf(request) is { } limited
                ? AwaitQuotaCheck(now, group, limited, request, attempt, knownLevel)
                : TryPassLinks(now, group, request, attempt, knownLevel);
        }

        if (info.Kind == OperationKind.LeaderRead) attempt.TimeMillis = _worker.TimeMillisOf(now, group);
        bool leads = info.Kind == OperationKind.Handover
            ? _worker.TryTransfer(now, group, new NodeId(KvRequest.NumberOf(KvRequest.Decode(request))), attempt)
            : _worker.TryRead(now, group, attempt, consistency == KvConsistency.Lease);
        Invariant.Holds(leads, $"{group} is not led here");
        return RunStatus.Begun;
    }

    /// <summary>Tells whether the replica can serve reads. A newly created one has no data until its first snapshot arrives.</summary>
    public static bool HasState(RaftGroup? replica) => replica is not null && replica.Applied > LogIndex.Zero;

    /// <summary>
    /// Rewrites a request so that release 1.0 can handle it, or returns an error if that is impossible. That release does not check the
    /// timestamp in an idempotency key, so this method does.
    /// </summary>
    public KvResponse? AdaptToFirstRelease(ref ReadOnlyMemory<byte> request, GroupId group, string oldNode)
    {
        if (KvRequest.IsNewerThanFirstRelease(request))
            return KvResponse.Fail(ErrorCode.UpgradeUnfinished, $"{oldNode} still runs the first release", NodeName, group);
        request = KvRequest.WithoutNotes(request);
        return context.KeyClock.RefusalOf(request) is { } refusal ? refusal with { Group = group } : null;
    }

    private RunStatus AwaitQuotaCheck(
        long now, GroupId group, LimitedWrite limited, ReadOnlyMemory<byte> request, Attempt attempt, byte knownLevel)
    {
        // A held write that meets a transfer is retried at once. Its retry must wait, or it would circle until the transfer ends.
        if (_worker.TransferTargetOf(group) is not null) return RunStatus.HandingOver;
        Quotas.Hold(now, group, limited, attempt, at =>
            _worker.Find(group) is { Role: Role.Leader } ? TryPassLinks(at, group, request, attempt, knownLevel) : RunStatus.NotHere);
        return RunStatus.Waiting;
    }

    private RunStatus TryPassLinks(long now, GroupId group, ReadOnlyMemory<byte> request, Attempt attempt, byte knownLevel) =>
        _linkWaits.AppliesTo(attempt.Operation, request.Length) && _worker.RoutesOf(group).WaitFor(request.Length) is { } wait
            ? AwaitLinks(now, group, wait, request, attempt, knownLevel)
            : TryWrite(now, group, request, attempt, knownLevel);

    private RunStatus AwaitLinks(long now, GroupId group, QuorumWait wait, ReadOnlyMemory<byte> request, Attempt attempt, byte knownLevel)
    {
        _linkWaits.Add(now, group, attempt, wait, at =>
            _worker.Find(group) is { Role: Role.Leader } ? TryWrite(at, group, request, attempt, knownLevel) : RunStatus.NotHere);
        return RunStatus.Waiting;
    }

    private RunStatus TryWrite(long now, GroupId group, ReadOnlyMemory<byte> request, Attempt attempt, byte knownLevel)
    {
        KvOperation operation = attempt.Operation;
        if (tables.Admit(now, group, operation, request, attempt) is { } full) return Refuse(attempt, full);
        RunStatus status = TryPropose(now, group, operation, request, attempt, knownLevel);
        if (status == RunStatus.HandingOver) attempt.PendingLeases?.Dispose();
        if (status is RunStatus.Begun or RunStatus.Waiting && _linkWaits.AppliesTo(operation, request.Length))
            _worker.RoutesOf(group).Reserve(request.Length);
        return status;
    }

    private RunStatus TryReadAsIs(long now, RaftGroup? replica, Attempt attempt)
    {
        if (!HasState(replica)) return RunStatus.NotHere;
        attempt.AgeMicros = _worker.AgeMicros(now, replica!.Group);
        _worker.ReadAsIs(now, replica.Group, attempt, attempt.MinIndex);
        return RunStatus.Begun;
    }

    private RunStatus TryReadAt(long now, RaftGroup? replica, ulong watermark, Attempt attempt)
    {
        if (!HasState(replica) || _worker.MachineOf(replica!.Group) is not KvStateMachine machine) return RunStatus.NotHere;
        if (machine.CommittedRevision < watermark && machine.MergeStage != MergeStage.Sealed)
            gate.Require(now, replica, machine, watermark);
        _worker.ReadAsleep(now, replica.Group, attempt);
        return RunStatus.Begun;
    }

    private RunStatus TryReserve(
        long now, KvStateMachine shard, KvOperation operation, ReadOnlyMemory<byte> request, Attempt attempt, byte level)
    {
        GroupId group = shard.Group;
        if (attempt.IsTxnStep && context.Claims.BlockerOf(now, shard, KvRequest.Decode(request)) is { } blocker)
            return RefuseAsLocked(attempt, group, blocker);
        attempt.MayHaveClaim = context.Claims.HasAny(group);
        uint count = operation is KvOperation.Batch or KvOperation.Finish ? KvRequest.Decode(request).RevisionCount : 1;
        long waitsUntil = attempt.IsTxnStep ? now : now + timeouts.LockWaitMicros;
        if (!attempt.MayHaveClaim || context.Claims.HolderOf(shard, request, waitsUntil) is not { } holder)
            return EnterGate(group, attempt, request, level, count);

        // The step of a transaction does not wait here, because its coordinator must decide whether to release the locks in other shards.
        bool waits = !attempt.IsTxnStep && _lockWaits.TryAdd(now, group, holder, attempt, Later(group, attempt, request, level, count));
        return waits ? RunStatus.Waiting : RefuseAsLocked(attempt, group, holder);
    }

    private RunStatus AwaitMerge(long now, GroupId group, KvOperation operation, ReadOnlyMemory<byte> write, Attempt attempt, byte level) =>
        _paced.TryAdd(now, group, attempt, write.Length, (at, shard) => TryReserve(at, shard, operation, write, attempt, level))
            ? RunStatus.Waiting
            : Refuse(attempt, new Conflict(ConflictKind.Sealed).ToResponse(NodeName, group));

    private RunStatus EnterGate(GroupId group, Attempt attempt, ReadOnlyMemory<byte> request, byte level, uint count) =>
        gate.TryAdd(group, attempt, request, level, count)
            ? RunStatus.Waiting
            : Refuse(attempt, new Conflict(ConflictKind.NoSequencer).ToResponse(NodeName, group));

    /// <summary>Creates the action that resumes a waiting write. Inline, its closure would be allocated for every write.</summary>
    private Action Later(GroupId group, Attempt attempt, ReadOnlyMemory<byte> request, byte level, uint count) =>
        () => EnterGate(group, attempt, request, level, count);

    private RunStatus RefuseAsLocked(Attempt attempt, GroupId group, TxnId holder) =>
        Refuse(attempt, new Conflict(ConflictKind.Locked, holder).ToResponse(NodeName, group));

    private RunStatus TryPropose(
        long now, GroupId group, KvOperation operation, ReadOnlyMemory<byte> request, Attempt attempt, byte knownLevel)
    {
        if (!HasSpaceFor(request)) return Refuse(attempt, Space.Refusal(NodeName, group));
        // Release 1.0 does not forward the idempotency window that the client chose, so its requests are logged at level 0, which means an
        // unknown window. At a higher level a missing window means the long default, and a retry could be applied after its real window had
        // passed.
        byte level = Math.Min(_worker.FeatureLevelOf(group), knownLevel);
        if (level == FeatureLevel.First)
        {
            if (AdaptToFirstRelease(ref request, group, "a member of the shard") is { } refusal) return Refuse(attempt, refusal);
        }
        else if (KvRequest.HasIdempotencyKey(request.Span) && context.KeyClock.AheadMillis(request) is > 0 and var ahead)
        {
            request = KvRequest.WithKeyAhead(request, ahead);
        }

        if (operation is KvOperation.Merge or KvOperation.KeepRevision && level < OperationInfo.Of(operation).Level)
            return Refuse(
                attempt, KvResponse.Fail(ErrorCode.UpgradeUnfinished, "a member of the shard runs an older release", NodeName, group));

        // The sealed shard would refuse the entry too. But its replica may be deleted first, and leave the write's outcome unknown.
        KvStateMachine? shard = _worker.MachineOf(group) as KvStateMachine;
        if (shard is { MergeStage: MergeStage.Sealed } && !OperationInfo.PassesSeal(operation))
            return Refuse(attempt, new Conflict(ConflictKind.Sealed).ToResponse(NodeName, group));
        if (shard is not null && tables.Entries.RefusalOf(shard, _worker, request) is { } early) return Refuse(attempt, early);
        if (shard is { IsSequenced: true } && OperationInfo.Of(operation).NeedsRevision)
        {
            // A leader takes no proposals during a leadership transfer, so reserving a revision now would waste it.
            if (_worker.TransferTargetOf(group) is not null) return RunStatus.HandingOver;
            return _paced.TryPass(now, shard, operation, request.Length)
                ? TryReserve(now, shard, operation, request, attempt, level)
                : AwaitMerge(now, group, operation, request, attempt, level);
        }

        (ProposeStatus status, LogIndex index, _) = _worker.Propose(now, group, level, request, attempt);
        if (status == ProposeStatus.Appended) attempt.OnAppended(new Proposal(group, _worker.Find(group)!.Replica, index));
        return status switch
        {
            ProposeStatus.Appended => RunStatus.Begun,
            ProposeStatus.Busy => Refuse(attempt, KvResponse.Fail(ErrorCode.Overloaded, Busy, NodeName, group)),
            ProposeStatus.NotLeader => RunStatus.HandingOver,
            _ => throw new InvariantViolatedException($"{group}: a proposal ended with {status}"),
        };
    }

    private static RunStatus Refuse(Attempt attempt, KvResponse refusal)
    {
        attempt.Refuse(refusal);
        return RunStatus.Refused;
    }

    private bool HasSpaceFor(ReadOnlyMemory<byte> write)
    {
#if MUTANTS
        if (Mutants.On(Mutant.FullDiskTakesPuts)) return true;
#endif
        return Space.TakesPuts || !KvRequest.HasPut(write);
    }
}
