using System.Runtime.InteropServices;
using RaftKv.Contracts;
using RaftKv.MultiRaft;
using RaftKv.Raft;

namespace RaftKv.Kv;

/// <summary>
/// Batches this node's requests to the sequencer. Writes of the shards that this node leads wait here for their revisions, and reads wait
/// for a read revision. The gate keeps at most one request in flight, and appends the writes when its answer arrives.
/// </summary>
/// <remarks>
/// A call that arrives while a request is in flight waits for the next request. Otherwise the call could get a revision that the sequencer
/// chose before the call began, which would break linearizability. Only STEP uses the gate. It is on the hot path.
/// </remarks>
internal sealed class RevisionGate(
    RouterOptions options, GroupWorker worker, KnownWatermarks watermarks, Action<long, KvCall> onReadRevision)
{
    private static readonly byte[] s_fill = new KvRequest(KvOperation.Fill, default).Encode();

    private readonly Dictionary<GroupId, ShardQueue> _shards = [];
    private readonly List<ShardQueue> _waitingShards = [];
    private readonly List<ShardQueue> _requestedShards = [];
    private List<KvCall> _waitingReads = [];
    private List<KvCall> _requestedReads = [];
    private RevisionRequest? _inFlight;
    private ulong _lastId = options.BootId;
    private long _firstSentAt;
    private long _lastSentAt;

    /// <summary>
    /// Whether a call has arrived since this node last sent a request to the sequencer. During a sequencer outage, an idle node stops
    /// resending its request, and this flag makes it start again.
    /// </summary>
    private bool _hasDemand;

    /// <summary>
    /// Whether the sequencer's answer is overdue. Writes are then refused instead of queued, so that their callers know for certain that
    /// nothing was applied.
    /// </summary>
    public bool IsStalled { get; private set; }

    public bool HasCalls => _waitingShards.Count > 0 || (_inFlight is not null && (!IsStalled || _hasDemand));

    public GateCounts Counts { get; } = new();

    /// <summary>Returns how long this node has been waiting for the sequencer's answer, or zero if it awaits none.</summary>
    public long WaitedMicros(long now) => _inFlight is null ? 0 : now - _firstSentAt;

    /// <summary>
    /// Queues a write that needs <paramref name="count"/> revisions. Returns false instead if the sequencer has stopped answering.
    /// </summary>
    public bool TryAdd(GroupId group, Attempt attempt, ReadOnlyMemory<byte> request, byte level, uint count)
    {
        _hasDemand = true;
        if (!IsStalled) Enqueue(group).Waiting.Add(new WaitingWrite(attempt, request, level, count));
        return !IsStalled;
    }

    /// <summary>
    /// Queues a write that deletes the shard's expired keys, unless one is already queued. Like any other write, it waits here for
    /// revisions from the sequencer.
    /// </summary>
    public void AddExpiry(GroupId group)
    {
        _hasDemand = true;
        if (_shards.GetValueOrDefault(group) is { HasExpiry: true } || IsStalled) return;
        ShardQueue shard = Enqueue(group);
        shard.HasExpiry = true;
        shard.Waiting.Add(new WaitingWrite(null, KvRequest.ExpireCommand, 0, KvStateMachine.ExpiryRevisions));
    }

    /// <summary>
    /// Ensures that the shard reaches a watermark that a read is waiting for. A reserved revision may never be written, for example if the
    /// shard's previous leader crashed. If no pending write will take the shard to the watermark, this node appends a no-op write that
    /// does.
    /// </summary>
    public void Require(RaftGroup leader, ulong watermark)
    {
#if MUTANTS
        if (Mutants.On(Mutant.NobodyFills)) return;
#endif
        if (_shards.GetValueOrDefault(leader.Group)?.HasAppended(leader.Term, watermark) == true) return;
        ShardQueue shard = Enqueue(leader.Group);
        shard.RequiredWatermark = Math.Max(shard.RequiredWatermark, watermark);
        _hasDemand = true;
    }

    public void AddRead(KvCall read)
    {
        _hasDemand = true;
#if MUTANTS
        if (Mutants.On(Mutant.ReadTakesEarlierQuestion) && _inFlight is not null) _requestedReads.Add(read);
#endif
        _waitingReads.Add(read);
    }

    /// <summary>Sends the sequencer one request for all waiting calls, unless the previous request is still unanswered.</summary>
    public void OnTurn(long now)
    {
        if (_inFlight is not null || (_waitingShards.Count == 0 && _waitingReads.Count == 0)) return;
#if MUTANTS
        foreach (ShardQueue shard in _waitingShards.Where(static shard => shard is { Spare: > 0, Waiting: [{ Count: 1 }] }).ToList())
        {
            WaitingWrite write = shard.Waiting[0];
            shard.Waiting.Clear();
            TryAppend(now, shard, write, shard.Spare);
            shard.Spare = 0;
        }
#endif
        List<RevisionReservation> reservations = [];
        _waitingShards.RemoveAll(shard => TryReserveFor(shard, reservations));
        if (reservations.Count == 0 && _waitingReads.Count == 0) return;
        (_requestedReads, _waitingReads) = (_waitingReads, _requestedReads);
        _inFlight = new RevisionRequest(++_lastId, watermarks.Position, reservations);
        _firstSentAt = now;
        Counts.Requests++;
        Send(now, _inFlight, isRepeated: false);
    }

    public void OnTick(long now)
    {
        Counts.WaitedMicros = now - _lastSentAt < GateCounts.ShownMicros ? WaitedMicros(now) : 0;
        if (_inFlight is null) return;
        if (!IsStalled && now - _firstSentAt >= options.LeaderlessMicros) Stall();
        _waitingReads.RemoveAll(static read => read.IsCompleted);
        _requestedReads.RemoveAll(static read => read.IsCompleted);
        bool isNeeded = !IsStalled || _hasDemand || _waitingReads.Count + _requestedReads.Count > 0;
        if (isNeeded && now - _lastSentAt >= options.RetryMicros / 10) Resend(now);
    }

    /// <summary>Resends the unanswered request to the sequencer, if there is one.</summary>
    public void Resend(long now)
    {
        if (_inFlight is not null) Send(now, _inFlight, isRepeated: true);
    }

    /// <summary>
    /// Handles the sequencer's answer: appends the waiting writes with their new revisions, and resumes the waiting reads. The caller must
    /// first pass the answer's watermarks to <see cref="KnownWatermarks"/>.
    /// </summary>
    public void OnAnswer(long now, RevisionAnswer answer)
    {
        if (answer.Id != _inFlight?.Id || answer.FirstRevisions.Count != _requestedShards.Count) return;
        _inFlight = null;
        IsStalled = false;
        for (int i = 0; i < _requestedShards.Count; i++) Append(now, _requestedShards[i], answer.FirstRevisions[i]);
        _requestedShards.Clear();
        foreach (KvCall read in _requestedReads) onReadRevision(now, read);
        _requestedReads.Clear();
    }

    private void Send(long now, RevisionRequest request, bool isRepeated)
    {
        _lastSentAt = now;
        _hasDemand = false;
        watermarks.Link!.Ask(request, isRepeated);
    }

    private ShardQueue Enqueue(GroupId group)
    {
        ShardQueue shard = CollectionsMarshal.GetValueRefOrAddDefault(_shards, group, out _) ??= new ShardQueue(group);
        if (!shard.IsWaiting) _waitingShards.Add(shard);
        shard.IsWaiting = true;
        return shard;
    }

    /// <summary>
    /// Adds the shard's waiting writes to the next request to the sequencer. That request must state the shard's current hash range and
    /// revision. Returns false if this node does not know them yet, because it has just become the shard's leader and has not applied an
    /// entry of its own term.
    /// </summary>
    private bool TryReserveFor(ShardQueue shard, List<RevisionReservation> reservations)
    {
        RaftGroup? leader = worker.Find(shard.Group) is { Role: Role.Leader } group ? group : null;
        if (leader is { IsSettledLeader: false }) return false;
        ulong watermark = shard.RequiredWatermark;
        shard.RequiredWatermark = 0;
        shard.IsWaiting = false;
        if (leader is null || worker.MachineOf(shard.Group) is not KvStateMachine machine)
        {
            Drop(shard, shard.Waiting, static attempt => attempt.OnSuperseded());
            return true;
        }

        if (shard.Waiting.Count == 0 && machine.CommittedRevision < watermark && !shard.HasAppended(leader.Term, watermark))
        {
            shard.Waiting.Add(new WaitingWrite(null, s_fill, FeatureLevel.WithBudget, 1));
            Counts.Fills++;
        }

        if (shard.Waiting.Count == 0) return true;
        (shard.Requested, shard.Waiting) = (shard.Waiting, shard.Requested);
        uint count = 0;
        foreach (WaitingWrite write in shard.Requested) count += write.Count;
#if MUTANTS
        if (Mutants.On(Mutant.LaterWriteTakesNumber)) count++;
#endif
        reservations.Add(new RevisionReservation(machine.Members.Range, machine.CommittedRevision, count));
        _requestedShards.Add(shard);
        return true;
    }

    private void Append(long now, ShardQueue shard, ulong revision)
    {
        foreach (WaitingWrite write in shard.Requested)
        {
            if (TryAppend(now, shard, write, revision)) shard.Appended = (worker.Find(shard.Group)!.Term, revision + write.Count - 1);
            revision += write.Count;
        }

#if MUTANTS
        if (Mutants.On(Mutant.LaterWriteTakesNumber)) shard.Spare = revision;
#endif
        Counts.Writes += shard.Requested.Count;
        shard.Requested.Clear();
    }

    private bool TryAppend(long now, ShardQueue shard, in WaitingWrite write, ulong revision)
    {
        GroupId group = shard.Group;
        if (write.IsExpiry)
        {
            shard.HasExpiry = false;
            return worker.Find(group) is { Role: Role.Leader } && worker.ProposeDeadlines(now, group, revision);
        }

        if (write.Attempt is { IsCurrent: false }) return false;
        (ProposeStatus status, LogIndex index, _) = worker.Propose(now, group, write.Level, write.Request, write.Attempt, revision);
        if (status == ProposeStatus.Appended) write.Attempt?.OnAppended(new Proposal(group, worker.Find(group)!.Replica, index));
        else if (status != ProposeStatus.Busy) write.Attempt?.OnSuperseded();
        else write.Attempt?.Refuse(KvResponse.Fail(ErrorCode.Overloaded, RequestRunner.Busy, options.NodeName, group));
        return status == ProposeStatus.Appended;
    }

    private void Stall()
    {
        IsStalled = true;
        foreach (ShardQueue shard in _requestedShards) Refuse(shard, shard.Requested);
        foreach (ShardQueue shard in _waitingShards) Refuse(shard, shard.Waiting);

        void Refuse(ShardQueue shard, List<WaitingWrite> writes) => Drop(
            shard, writes, attempt => attempt.Refuse(new Conflict(ConflictKind.NoSequencer).ToResponse(options.NodeName, shard.Group)));
    }

    private static void Drop(ShardQueue shard, List<WaitingWrite> writes, Action<Attempt> notify)
    {
        foreach (WaitingWrite write in writes)
        {
            if (write.IsExpiry) shard.HasExpiry = false;
            else if (write.Attempt is { IsCurrent: true } attempt) notify(attempt);
        }

        writes.Clear();
    }

    /// <param name="Attempt">
    /// The attempt to notify of the write's outcome. It is null if the leader has created the write itself, either to delete expired keys
    /// or as a no-op that advances the shard's revision.
    /// </param>
    private readonly record struct WaitingWrite(Attempt? Attempt, ReadOnlyMemory<byte> Request, byte Level, uint Count)
    {
        public bool IsExpiry => Attempt is null && Count == KvStateMachine.ExpiryRevisions;
    }

    private sealed class ShardQueue(GroupId group)
    {
        public GroupId Group => group;

        /// <summary>The writes for which this node has not yet asked the sequencer for revisions.</summary>
        public List<WaitingWrite> Waiting { get; set; } = [];

        /// <summary>The writes for which this node has asked the sequencer for revisions, and is waiting for the answer.</summary>
        public List<WaitingWrite> Requested { get; set; } = [];

        public bool IsWaiting { get; set; }

        public bool HasExpiry { get; set; }

        public ulong RequiredWatermark { get; set; }
#if MUTANTS

        public ulong Spare { get; set; }
#endif

        /// <summary>The last revision that this node has appended to the shard's log, and the term in which it did so.</summary>
        public (Term Term, ulong Revision) Appended { get; set; }

        public bool HasAppended(Term term, ulong watermark) => Appended.Term == term && Appended.Revision >= watermark;
    }
}
