using RaftKv.MultiRaft.Ports;
using RaftKv.Raft;

namespace RaftKv.Kv;

/// <summary>
/// One attempt to run a request on a local replica. The Raft layer tells this object how the proposal, read or leadership transfer has
/// ended, and the subclass delivers the answer.
/// </summary>
/// <remarks>
/// STEP sets the properties before it starts the request. APPLY then reads them and produces the answer.
/// <para>
/// APPLY may call <see cref="Serve"/> several times for one read. The read may have to wait for its replica, for a prefetch of its rows, or
/// for a worker thread that scans a long list. <see cref="Serve"/> starts from the beginning after each wait.
/// </para>
/// </remarks>
internal abstract class Attempt(ServingContext context, ReadOnlyMemory<byte> request) : IProposalOwner, IReadOwner, ITransferOwner
{
    /// <summary>The revision that was chosen for the read. It is kept while the read waits.</summary>
    private ReadPoint _point;

    /// <summary>The reads of further shards on this node that a range request has asked for, so that one request covers them all.</summary>
    private PiggybackedReads? _piggybacks;
    private bool _isPrefetched;
    private bool _isByLease;
    private bool _isHandedOff;

    /// <summary>The scans that were handed off to a worker thread. They are retained until the read has been served again.</summary>
    private WorkerScan? _workerScan;

    /// <summary>
    /// The shard's version according to the node that routed the request. Each split increments the version, so a replica with a higher one
    /// can tell that the routing node has missed a split.
    /// </summary>
    public required ulong KnownVersion { get; init; }

    /// <summary>
    /// The revision that the sequencer has given the read, with the <i>watermark</i>: the revision that the replica must reach before it
    /// serves the read. Null if the read has no such revision.
    /// </summary>
    public ReadBarrier? Barrier { get; set; }

    /// <summary>
    /// Whether an earlier attempt of this write may have left a claim in <see cref="LockClaims"/>, which must be released once the write is
    /// applied. A write claims its keys when it finds them locked by a cross-shard transaction. The claim stops newer transactions from
    /// locking those keys before the write is retried.
    /// </summary>
    public bool MayHaveClaim { get; set; }

    /// <summary>Whether the request is a step of a cross-shard transaction.</summary>
    public bool IsTxnStep => Operation is KvOperation.Prepare or KvOperation.Finish or KvOperation.Resolve;

    /// <summary>
    /// Whether the answer must say if this node is congested. The node that coordinates the cross-shard transaction then starts fewer
    /// transactions at a time.
    /// </summary>
    public bool ReportsCongestion => IsTxnStep || Operation == KvOperation.Admit;

    /// <summary>
    /// What the attempt is waiting for. Once a write is appended, its <see cref="Proposal"/> tells more. APPLY sets this too.
    /// </summary>
    public virtual WaitReason WaitsFor { get; set; }

    public GroupId Group { get; set; }

    public KvOperation Operation { get; set; }

    /// <summary>The request as it will be logged. The <see cref="WriteChain"/> may rewrite it.</summary>
    public ReadOnlyMemory<byte> Entry { get; set; }

    /// <summary>The highest feature level at which the write may be logged.</summary>
    public byte Level { get; set; }

    /// <summary>The stage of the <see cref="WriteChain"/> at which the write resumes after a wait.</summary>
    public WriteStage NextStage { get; set; }

    /// <summary>The first revision that the sequencer has reserved for the write, or zero if it has none.</summary>
    public ulong Revision { get; set; }

    /// <summary>
    /// Whether entries and gets may overtake this read. That always holds for a scan. While memory is short, many clients may be making
    /// large reads, so it then holds for every read of several keys.
    /// </summary>
    public bool IsScan => OperationInfo.Scans(Operation) || (Context.GaugedReads > 0 && OperationInfo.ReadsSeveralKeys(Operation));

    /// <summary>
    /// Whether the read is usually small, but may be large. It is overtaken only while such reads pass many keys. Reads of a lease's keys
    /// are left out, because they have their own admission.
    /// </summary>
    public bool MayScan => Operation is KvOperation.Evaluate or KvOperation.EtcdRead or KvOperation.ReadTxn or KvOperation.GetMany;

    /// <summary>The most bytes of keys and values that a write's result may hold, if the caller can read them afterwards instead.</summary>
    public virtual long? MaxResultBytes => null;

    /// <summary>The number of keys that the piggybacked reads have passed in other shards' stores.</summary>
    public long KeysScannedElsewhere => _piggybacks?.ScannedKeys ?? 0;

    /// <summary>Whether the call still waits for this attempt, and has not started a later one. Only STEP may read this.</summary>
    public virtual bool IsCurrent => IsWanted;

    /// <summary>Whether anybody still waits for the answer. Any thread may read this.</summary>
    public abstract bool IsWanted { get; }

    /// <summary>
    /// Whether the call has ended or has started a later attempt. A write that still waits at its leader must then never be appended. Only
    /// STEP may read this.
    /// </summary>
    public bool IsAbandoned => !IsCurrent;

    /// <summary>The time at which the call fails, on this node's clock.</summary>
    public abstract long DeadlineMicros { get; }

    /// <inheritdoc cref="KvResponse.AgeMicros"/>
    public long? AgeMicros { get; set; }

    /// <summary>
    /// The leader's reading of shard time, the replicated clock by which a shard's keys and leases expire. A read of a lease needs it to
    /// compute the remaining time to live.
    /// </summary>
    public ulong TimeMillis { get; set; }

    /// <summary>The log index that the replica must apply before it serves a stale read.</summary>
    public LogIndex MinIndex { get; set; }

    /// <summary>The log position of the write, once it has been appended.</summary>
    public Proposal Proposal { get; private set; }

    /// <summary>
    /// A reservation that counts this write's new leases against the node's lease limit until the write is applied, so that a burst of
    /// grants cannot exceed the limit. Disposing releases the reservation.
    /// </summary>
    public IDisposable? PendingLeases { get; set; }

    /// <summary>The ID of the node that forwarded the request, or zero if the request was not forwarded.</summary>
    public virtual NodeId Origin => default;

    /// <summary>
    /// The ID and term of the forwarding node's replica of shard 0, as they were when that node sent this write. They help the sequencer
    /// prove that it still leads, without a round of heartbeats.
    /// </summary>
    public Witness Witness { get; init; }

    /// <inheritdoc cref="KvCall.StepRevision"/>
    public ulong StepRevision { get; init; }

    protected ServingContext Context { get; } = context;

    /// <summary>Lets a range read at an exact revision also read the further shards that its request names.</summary>
    public void BeginPiggybacks(long now) => _piggybacks = PiggybackedReads.Begin(now, Context, request);

    /// <summary>Ends the attempt with an error instead of running it. The error of an abandoned attempt is not delivered.</summary>
    public void Refuse(KvResponse refusal)
    {
        PendingLeases?.Dispose();
        if (!IsAbandoned)
            OnRefused(refusal);
    }

    /// <summary>Releases the reservation of a write whose answer nobody waits for.</summary>
    public void Discard() => PendingLeases?.Dispose();

    /// <summary>Records the log position of a write that was appended to the Raft log.</summary>
    public virtual void OnAppended(Proposal proposal) => Proposal = proposal;

    public void OnApplied(GroupId group, LogIndex index, Term term, object? result)
    {
        PendingLeases?.Dispose();
        if (result is Conflicted { Conflict.Kind: ConflictKind.Locked } locked)
            AddClaim(group, locked);
        else if (MayHaveClaim && result is not Conflicted)
            RemoveClaim(group);
        KvResponse response = AnswersOf(group, term).Describe(index, result);
        Complete(ReportsCongestion && Context.Probe.IsCongested ? response with { IsCongested = true } : response);
    }

    /// <summary>Answers a request for a leadership transfer, which has ended with this result.</summary>
    public void OnEnded(GroupId group, TransferResult result)
    {
        if (result.Outcome == TransferOutcome.Done)
            Context.OnTransferred?.Invoke(group, result);
        Complete(AnswersOf(group, result.Term).Describe(result));
    }

    /// <summary>Notes that a majority has confirmed the leader, so that the read now waits for APPLY. It never ends the read.</summary>
    bool IReadOwner.TryEndAtProof(long now, Term term)
    {
        WaitsFor = WaitReason.Apply;
        return false;
    }

    public void Serve(IStateMachine machine, GroupId group, Term term, bool isByLease)
    {
        KvRequest read = KvRequest.Decode(request);
        KvStateMachine state = (KvStateMachine)machine;
        _isByLease = isByLease;
        KvResponse? response = Context.GaugedReads > 0 ? ServeGauged(state, group, term, read) : ServeOrWait(state, group, term, read);
        if (response is null)
            return; // The read must wait.

        if (response.Error is null && _piggybacks is not null)
            response = _piggybacks.AddTo(response, read, Barrier!.Value.At, _workerScan?.Piggybacked ?? []);
        if (IsList(read))
            Context.Scans.OnAnswered(response.ValueBytes);

        // Building a large answer leaves much garbage, so the host gets a chance to collect it.
        if (Context.Pool is { } pool && response.ValueBytes > pool.SmallBytes)
            pool.MakeRoom?.Invoke(0);
        if (!TryReserve(response.ValueBytes))
            response = Drop(response, read.Operation, response.ValueBytes);
        Complete(isByLease ? response with { IsByLease = true } : response);
    }

    public void ReleaseWorkerScan()
    {
        Context.Scans.Release(_workerScan!);
        _workerScan = null;
    }

    /// <summary>Reports that the write was not applied, and never will be.</summary>
    public virtual void OnSuperseded() => PendingLeases?.Dispose();

    /// <summary>Reports that the read could not be confirmed, because leadership was lost, or the replica was stopped or removed.</summary>
    public abstract void OnDropped();

    /// <summary>Tells whether the caller has memory for a read's answer.</summary>
    protected virtual bool TryReserve(long valueBytes) => true;

    protected abstract void Complete(KvResponse response);

    protected abstract void OnRefused(KvResponse refusal);

    /// <summary>
    /// Notifies the subclass that the read must wait, because the replica has not reached the required revision or an unfinished
    /// cross-shard transaction has locked its keys.
    /// </summary>
    protected virtual void OnWaiting() { }

    /// <summary>Notifies the subclass that the read waits for nothing but the disk.</summary>
    protected virtual void OnPrefetching() { }

    private static bool IsList(in KvRequest read) => read.Operation is KvOperation.List or KvOperation.EtcdList;

    /// <summary>
    /// Like <see cref="ServeOrWait"/>, but with a <see cref="ValueGauge"/>, which stops fetching values once the caller has no memory for
    /// them. Without the gauge, many large reads would keep APPLY busy for seconds with answers that it then drops.
    /// </summary>
    private KvResponse? ServeGauged(KvStateMachine state, GroupId group, Term term, in KvRequest read)
    {
        Context.GaugedReads--;
        ValueGauge gauge = new(TryReserve, Contracts.Limits.Default.MaxBatchBytes);
        state.SetGauge(gauge);
        try
        {
            KvResponse? response = ServeOrWait(state, group, term, read);
            if (response is null || !gauge.HasSkipped)
                return response;

            // The margin is for the keys and headers that were skipped with the values.
            return Drop(response, read.Operation, gauge.Bytes + (gauge.Bytes / 16) + response.ValueBytes);
        }
        finally
        {
            state.SetGauge(null);
        }
    }

    /// <summary>Discards an answer for which the caller has no memory, and returns a response that says how many bytes it needs.</summary>
    private KvResponse Drop(KvResponse answer, KvOperation operation, long neededBytes)
    {
        // A gauge costs a lookup for each value, so reads get one only while answers are being dropped. A small answer to a forwarded
        // read does not count, because it shows only that the forwarding node has reserved too little.
        const int GaugedReadsAfterDrop = 1_024,
            LargeBytes = 256 * Contracts.Limits.Kibi;
        if (Origin == default || neededBytes >= LargeBytes)
            Context.GaugedReads = GaugedReadsAfterDrop;
        if (operation == KvOperation.EtcdList)
        {
            EtcdPiece.Return(answer.Value);
            foreach (KvResponse piggybacked in answer.Items)
                EtcdPiece.Return(piggybacked.Value);
        }

        return KvResponse.Needing(neededBytes, answer.Node, answer.Group);
    }

    private ShardAnswers AnswersOf(GroupId group, Term term) => new(Context, request, group, term) { Scanned = _workerScan?.Addressed };

    private void AddClaim(GroupId group, Conflicted locked)
    {
        // An attempt that yields gives up when it meets a lock, so its keys need not be kept free for it.
        if (IsTxnStep && TxnPart.Decode(KvRequest.Decode(request).Value).Yields)
            return;
        TxnId claimant = LockClaims.ClaimantOf(request);
        Context.Post(now => Context.Claims.Add(now, group, claimant, locked.Conflict.Holder, locked.Wanted));
    }

    private void RemoveClaim(GroupId group)
    {
        TxnId claimant = LockClaims.ClaimantOf(request);
        Context.Post(_ => Context.Claims.Remove(group, claimant));
    }

    /// <summary>
    /// Serves the read, or returns null if it must wait: for a watched key to change, for the replica to catch up, for a cross-shard
    /// transaction to finish, or for its rows to be read. In that case <see cref="Serve"/> is called again later.
    /// </summary>
    private KvResponse? ServeOrWait(KvStateMachine state, GroupId group, Term term, in KvRequest read)
    {
        ShardAnswers answers = AnswersOf(group, term);
        if (read.Operation == KvOperation.MergeRead)
            return answers.Describe(state.Applied, state.ReadMerge(read, TimeMillis));

        // A shard is sealed, and refuses requests, while its merge into another shard completes. A stale list ignores the seal and all
        // locks, so that keys can be rescued from a replica whose merge or transactions may never end. Its answer says which hashes it
        // covers.
        if (read is { Operation: KvOperation.List, Consistency: KvConsistency.Stale })
            return TryUseWorkers(state, term, read) ? null : answers.Serve(state, read, AgeMicros, TimeMillis);
        if (state.IsSealed)
            return answers.Describe(state.Applied, new Conflicted(new Conflict(ConflictKind.Sealed), state.Meta.Epoch));

        // A sequenced shard takes its revisions from the sequencer, so a revision must be chosen for the read. Any other shard counts its
        // own revisions, and serves its newest state.
        bool isSequenced = state.Meta.IsSequenced || Barrier is not null;

        // The node that routed this read does not know yet that the shard has split. The requested keys may now be in other shards, so that
        // node must route the read again with a newer shard map.
        if (isSequenced && state.Meta.Epoch.Version > KnownVersion && read.Operation != KvOperation.Reach)
            return answers.AfterSplit(state);
        if (read.Operation == KvOperation.Changes && TryAwaitChange(state, group, term, ChangesRequest.Decode(read.Value)))
            return null;
        if (!isSequenced)
            return TryUseWorkers(state, term, read) ? null : answers.Serve(state, read, AgeMicros, TimeMillis);
        if (!state.TryBeginRead(ref _point, read, Barrier, KnownVersion, out ReadWait wait))
        {
            WaitsFor = wait.Part is null ? WaitReason.CatchUp : WaitReason.Locked;
            OnWaiting();
            state.AwaitRead(wait, () => IsWanted, ServeLater(state, group, term));
            return null;
        }

        WaitsFor = WaitReason.Apply;
        try
        {
            if (TryUseWorkers(state, term, read))
                return null;
            KvResponse response = answers.Serve(state, read, AgeMicros, TimeMillis, isExact: Barrier is { IsExact: true });
            response.LacksReadRevision = Barrier is null;
            return response;
        }
        finally
        {
            state.EndRead();
        }
    }

    /// <summary>Returns true if a worker thread now prefetches or scans the read's rows. The read is served again afterwards.</summary>
    private bool TryUseWorkers(KvStateMachine state, Term term, in KvRequest read) =>
        TryPrefetch(state, term, read) || TryHandOff(state, term, read);

    /// <summary>
    /// Tries to hand the scans of a list to a worker thread. A list is handed off at most once. If the worker's result is no longer valid
    /// by the time that it returns, APPLY scans the rows itself.
    /// </summary>
    private bool TryHandOff(KvStateMachine state, Term term, in KvRequest read)
    {
        if (!IsList(read) || _isHandedOff || !Context.Scans.IsDue)
            return false;
        KvListRequest list = KvListRequest.Decode(read.Value);
        if (!Context.Scans.MayBeLong(list))
            return false;
        PinnedScan? addressed = state.Pin(list);
        PinnedScan?[] piggybacked = _piggybacks?.Pin(read, Barrier!.Value.At) ?? [];
        if (addressed is null && Array.TrueForAll(piggybacked, static scan => scan is null))
            return false;

        _workerScan = new WorkerScan(addressed, piggybacked, read.Operation == KvOperation.EtcdList ? Context.Scans.TakeBuffer() : null);
        _isHandedOff = Context.Worker.TryServeAfter(state.NewPlan().OfScan(_workerScan), this, term, _isByLease);
        if (!_isHandedOff)
            ReleaseWorkerScan();
        return _isHandedOff;
    }

    /// <summary>
    /// Tries to have the read's uncached rows loaded in the background. A read is prefetched at most once. If its rows have left the caches
    /// again by the time that it resumes, APPLY reads them itself.
    /// </summary>
    private bool TryPrefetch(KvStateMachine state, Term term, in KvRequest read)
    {
        if (_isPrefetched || _isHandedOff || !Context.Worker.Prefetcher.Serves(state))
            return false;
        if (state.Prefetch.Plan(read) is not { Count: > 0 } plan)
            return false;
        _isPrefetched = Context.Worker.TryServeAfter(plan, this, term, _isByLease);
        if (!_isPrefetched)
            return false;
        WaitsFor = WaitReason.DiskRead;
        OnPrefetching();
        return true;
    }

    /// <summary>
    /// Returns true if the request is a long poll for a revision that the shard has not reached. If the caller still wants the answer, the
    /// read is served again when the shard changes.
    /// </summary>
    private bool TryAwaitChange(KvStateMachine state, GroupId group, Term term, ChangesRequest changes)
    {
        bool mayWait = changes.Waits && Barrier is null && ShardAnswers.OwnsAll(state, changes);

        // A feed follows a shard's changes for this node's watches. Its poll also tells the FeedReserve which changes it still needs, so
        // that they stay in memory if a compaction deletes them.
        if (mayWait && Origin == default)
            state.FeedReserve.OnWaiting(changes);
        if (!mayWait || changes.Revision <= state.Meta.Revision)
            return false;
        if (IsWanted)
            state.AwaitChange(Origin, changes.Hashes, ServeLater(state, group, term));
        return true;
    }

    /// <summary>
    /// Creates the callback that resumes a waiting read. This is a separate method so that reads that never wait do not allocate the
    /// closure.
    /// </summary>
    private Action ServeLater(KvStateMachine state, GroupId group, Term term) => () => Serve(state, group, term, isByLease: false);
}
