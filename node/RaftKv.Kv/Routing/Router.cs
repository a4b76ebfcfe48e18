using RaftKv.Contracts;
using RaftKv.MultiRaft;
using RaftKv.MultiRaft.Ports;
using RaftKv.MultiRaft.Wire;
using RaftKv.Raft;

namespace RaftKv.Kv;

/// <summary>Who this node is to its clients and peers.</summary>
/// <param name="BootId">Random, made at each start of the process.</param>
public sealed record RouterOptions(string NodeName, ulong BootId)
{
    /// <summary>Calls under way at once; more are refused (backpressure).</summary>
    public int MaxCalls { get; init; } = 65_536;

    /// <summary>
    /// Bytes of the requests under way together; more are refused. A call that waits for a leader keeps its value in memory meanwhile.
    /// </summary>
    public long MaxCallBytes { get; init; } = 256 * Limits.Mebi;

    /// <inheritdoc cref="Limits.MaxLeasesPerNode"/>
    public long MaxLeases { get; init; } = Limits.Default.MaxLeasesPerNode;

    /// <summary>
    /// After so long without an answer, in µs, a read or a write with an idempotency key is tried again. A silent node may only be slow,
    /// and each attempt adds to its load: when the same node is asked once more, it is given twice as long, and so on. Any other forwarded
    /// write is called unknown if another node leads by then; else the node is asked what has become of it.
    /// </summary>
    public long RetryMicros { get; init; } = 500_000;

    /// <summary>The wall clock. Only the time in idempotency keys is compared with it.</summary>
    public required TimeProvider WallClock { get; init; }

    /// <summary>How far that time may be ahead: <see cref="Limits.MaxIdempotencyKeyAheadMillis"/>.</summary>
    public long MaxKeyAheadMillis { get; init; } = Limits.Default.MaxIdempotencyKeyAheadMillis;

    /// <summary>After so long without a leader, in µs, a node that has a replica of the shard asks other nodes too.</summary>
    public long LeaderlessMicros { get; init; } = 1_000_000;
}

/// <summary>
/// Routes the requests of this node's clients: to the replica here if it leads, else over the link to the node that leads the shard; a read
/// also to a follower here that keeps up. Tries again what is safe to try again until the deadline, and then says exactly what is known of
/// the outcome.
/// </summary>
/// <remarks>
/// A read, and a write with an idempotency key, is tried again whenever an attempt comes to nothing. Any other write is tried again
/// only after a definite "not applied". Once an attempt may have appended it, the call ends with the answer to that attempt, or at its
/// deadline, or as soon as it is clear that no answer will come. No call waits for its deadline while its shard serves this node.
/// <para>Runs on the STEP thread, except that attempts complete on the APPLY thread.</para>
/// </remarks>
public sealed class Router : IRouter
{
    public const string NotReopened = "the cluster has not reopened yet after a restore or a recovery";

    /// <summary>
    /// After a move or a split, a node without a replica asks the old leader, then any member, then the leader that this names. So a call
    /// may go on to another node this often between two pauses: a pause at each step would use up a short deadline.
    /// </summary>
    private const int PromptRedirects = 2;

    /// <summary>
    /// A planned change leaves a shard without a leader for a few round trips, and nobody tells a node without a replica when that is over.
    /// So a call pauses this briefly while it is younger than <see cref="YoungCallMicros"/>, and afterwards until the next tick.
    /// </summary>
    private const long ShortPauseMicros = 10_000;
    private const long YoungCallMicros = 100_000;
    private const int FewCalls = 128;

    /// <summary>A slow leader must not be buried in questions about the calls that wait for it.</summary>
    private const int MaxInquiriesPerTick = 256;

    /// <summary>In units of <see cref="RouterOptions.LeaderlessMicros"/>: longer than two elections, of which the first has failed.</summary>
    private const int LongLeaderless = 5;

    private readonly RouterOptions _options;
    private readonly LiveMap _map;
    private readonly GroupWorker _worker;
    private readonly IPeerLinks _links;
    private readonly RequestRunner _runner;
    private readonly ForwardedRequests _forwardedHere;
    private readonly LeaderSearch _leaders;
    private readonly LeaderlessShards _leaderless;
    private readonly OwnWrites _ownWrites;
    private readonly List<KvCall> _active = [];
    private readonly List<KvCall> _pausedBriefly = [];

    /// <summary>Calls whose last attempt was forwarded, by the number of that attempt.</summary>
    private readonly Dictionary<ulong, KvCall> _forwarded = [];
    private long _activeBytes;
    private int _forgetAtCount = FewCalls;
    private ulong _nextNumber;
    private int _inquiries;

    public Router(RouterOptions options, ShardMap map, GroupWorker worker, IPeerLinks links)
    {
        Load = new LoadMeter(options.BootId);
        _options = options;
        _map = new LiveMap(map);
        _worker = worker;
        _links = links;
        KeyClock = new KeyClock(options.NodeName, options.WallClock, options.MaxKeyAheadMillis);
        Sequence = new SequenceRouting(options, worker, _map, Route);
        Tables = new TableBudget(options, worker);
        WatermarkCatchUp marks = new(worker, options.RetryMicros);
        _runner = new RequestRunner(options.NodeName, worker, KeyClock, Sequence.Gate, Sequence.Claims, marks, Tables);
        _forwardedHere = new ForwardedRequests(this, options.BootId, worker, links, _runner);
        _leaders = new LeaderSearch(worker, links, _map);
        _ownWrites = new OwnWrites(worker, _leaders);
        _leaderless = new LeaderlessShards(worker, graceMicros: options.LeaderlessMicros / 5);
        Serializable = new SerializableReads(options, worker, _map, Sequence, _leaderless);
    }

    public string NodeName => _options.NodeName;

    /// <summary>The map that requests are routed by.</summary>
    public LiveMap Map => _map;

    public SequenceRouting Sequence { get; }

    public TableBudget Tables { get; }

    /// <summary>Counts the requests that replicas of this node serve.</summary>
    public LoadMeter Load { get; }

    /// <summary>New calls are refused: the peers will soon refuse this node, and the outcome of a call under way would be unknown.</summary>
    public bool IsClosed { get; set; }

    /// <summary>Clients' calls wait, and nothing expires, until all shards have applied <see cref="Reopen"/>. On the STEP thread only.</summary>
    public bool IsReopening { get; set; }

    /// <summary>Of the rights that this node checks its clients against. On the STEP thread only.</summary>
    public ulong AuthRevision { get; set; }

    /// <summary>A forwarded request that was admitted under older rights is turned back. On the STEP thread only.</summary>
    public ulong MinAuthRevision { get; set; }

    /// <summary>On the STEP thread only.</summary>
    public RaisedAlarms Alarms { get; set; }

    /// <inheritdoc cref="LeaderlessShards.AreAll"/>
    public bool HasNoLeader => _leaderless.AreAll;

    internal SerializableReads Serializable { get; }

    internal KeyClock KeyClock { get; }

    internal RouterOptions Options => _options;

    /// <summary>APPLY's: where the rows of an <see cref="EtcdPiece"/> gather, of whichever shard.</summary>
    internal ByteWriter EtcdRows { get; } = new();

    /// <inheritdoc/>
    public bool HasCalls => _active.Count > 0 || _forwardedHere.HasOpen || Sequence.Gate.HasCalls;

    /// <inheritdoc/>
    public void OnPosted(long now, object work)
    {
        switch (work)
        {
            case KvCall call:
                call.AuthRevision ??= AuthRevision;
                OnCall(now, call);
                break;
            case Retry retry:
                // A later attempt under way decides for itself.
                if (retry.Call.ForwardNumber == 0) Route(now, retry.Call);
                break;
            case Completion completion:
                // An earlier attempt that reached the wrong shard says nothing of the one under way.
                if (completion.Attempt == completion.Call.Attempts || completion.Response is { IsMisrouted: false, Conflict: null })
                    Complete(now, completion.Call, completion.Response);
                break;
            case DiskSpace space:
                _runner.Space = space;
                _worker.SetDiskFull(now, !space.TakesPuts);
                break;
            case Action<long> action:
                action(now);
                break;
            default:
                throw new InvariantViolatedException($"the front was posted a {work.GetType()}");
        }
    }

    /// <inheritdoc/>
    public void OnPeerFrame(long now, NodeId from, FrameKind kind, ReadOnlyMemory<byte> body)
    {
        ByteReader reader = new(body);
        byte format = reader.U8();
        if (format != ForwardFrame.Format) throw new MalformedException($"frame format {format}, this build knows {ForwardFrame.Format}");
        switch (kind)
        {
            case FrameKind.Forward: _forwardedHere.OnForward(now, from, ForwardFrame.Read(ref reader)); break;
            case FrameKind.Inquiry: _forwardedHere.OnInquiry(now, from, InquiryFrame.Read(ref reader)); break;
            case FrameKind.Answer: OnAnswer(now, from, AnswerFrame.Read(ref reader)); break;
            default: throw new MalformedException($"frame kind {(byte)kind}");
        }
    }

    /// <inheritdoc/>
    public byte[]? RefusalOf(FrameKind kind, ReadOnlyMemory<byte> body) => kind == FrameKind.Forward ? _forwardedHere.RefusalOf(body) : null;

    /// <inheritdoc/>
    public void OnLeaderKnown(long now, GroupId group)
    {
        _leaderless.OnLeaderKnown(group);
        if (group.IsController) Sequence.Gate.Repeat(now);
        foreach (KvCall call in _active)
        {
            if (call.Group != group) continue;
            call.ForgetSilence(_options.RetryMicros); // The new leader is not the node that was slow.
            if (call.IsParked) Resume(now, call);
        }
    }

    /// <inheritdoc/>
    public void OnTick(long now)
    {
        _leaders.OnTick();
        _leaderless.OnTick(now);
        _forwardedHere.OnTick(now);
        Sequence.Gate.OnTick(now);
        Sequence.Watermarks.OnTick(now);
        Sequence.Claims.OnTick(now);
        _inquiries = 0;
        foreach (KvCall call in _active)
        {
            if (call.IsCompleted || call.IsCrossShard) continue;
            call.Redirects = 0;
            if (call.Misrouted is { } refusal) Complete(now, call, refusal);
            else if (now >= call.DeadlineMicros || HasWaitedForLeader(now, call)) Expire(call);
            else if (Serializable.TryGiveUp(now, call) || call.IsParked) Route(now, call);
            else if (now - call.AttemptedAt >= call.RetryAfterMicros && !call.AwaitsChange && !call.AwaitsFrame) OnSilence(now, call);
        }

        ForgetCompleted();
    }

    /// <inheritdoc/>
    public void OnWoken(long now)
    {
        foreach (KvCall call in _pausedBriefly)
        {
            call.Redirects = 0;
            if (call.IsParked) Resume(now, call);
        }

        _pausedBriefly.Clear();
    }

    /// <inheritdoc/>
    public void OnTurn(long now)
    {
        Sequence.Gate.OnTurn(now);
        Sequence.Watermarks.OnTurn(now);
        Serializable.OnTurn();
    }

    /// <inheritdoc/>
    public bool TakesDeadlineCommand(GroupId group, ulong timeMillis)
    {
        // A cluster that is frozen for its last snapshot must use no further revision.
        if (IsReopening || Alarms.Corrupt) return true;
        if (_worker.MachineOf(group) is not KvStateMachine shard || !shard.EndsKeysAt(timeMillis)) return false;
        Sequence.Gate.AddExpiry(group);
        return true;
    }

    /// <summary>Routes by the controller's map from now on: see <see cref="LiveMap.Update"/>. On the STEP thread only.</summary>
    public void UpdateMap(IEnumerable<ShardDescription> shards, IReadOnlyDictionary<GroupId, ShardSplit> planned)
    {
        _map.Update(shards, planned);
        _leaders.ForgetFormerMembers();
        _ownWrites.ForgetShardsOutside(_map.Current);
    }

    /// <summary>
    /// Who leads a group of which this node holds no replica, as far as forwarded requests have shown. On the STEP thread only.
    /// </summary>
    public NodeId? LeaderHintOf(GroupId group) => _leaders.HintOf(group);

    /// <summary>From any thread: the attempt of a write ended with proof that it was not applied.</summary>
    internal void PostRetry(KvCall call) => _worker.PostCompletion(new Retry(call));

    /// <summary>From any thread: completes a call on the STEP thread, which alone knows of its other attempts.</summary>
    internal void PostCompletion(KvCall call, KvResponse response, int attempt) =>
        _worker.PostCompletion(new Completion(call, response, attempt));

    /// <summary>From any thread: see <see cref="LockClaims.Set"/>.</summary>
    internal void PostClaim(GroupId group, TxnId claimant, LockSet? wanted) =>
        _worker.PostCompletion((Action<long>)(now => Sequence.Claims.Set(now, group, claimant, wanted)));

    /// <summary>Tries again at the next tick, when more may be known.</summary>
    internal static void Park(KvCall call) => call.IsParked = true;

    internal bool IsLongLeaderless(long now, GroupId group) => _leaderless.MicrosOf(now, group) >= LongLeaderless * _options.LeaderlessMicros;

    /// <summary>From any thread. False: the link is down or full, and the answer will never arrive.</summary>
    internal bool TryAnswer(NodeId origin, in AnswerFrame answer)
    {
        AnswerFrame known = _links.ProtocolOf(origin) < Hello.EtcdProtocol ? answer with { Response = answer.Response.ForFirstRelease() } : answer;
        return _links.Send(origin, known.ToFrame().Written) == SendStatus.Queued;
    }

    /// <summary>Also between ticks: each collection of garbage would otherwise copy thousands of answered calls.</summary>
    private void ForgetCompleted()
    {
        _active.RemoveAll(call =>
        {
            if (!call.IsCompleted) return false;
            ForgetForward(call);
            _activeBytes -= call.Request.Length;
            return true;
        });
        _forgetAtCount = Math.Max(FewCalls, 2 * _active.Count);
    }

    private void OnCall(long now, KvCall call)
    {
        if (_active.Count >= _forgetAtCount) ForgetCompleted();
        if (call is not InternalCall && RefusalOf(call) is { } refusal) // The steps of a call that was admitted must go on.
        {
            call.TryComplete(refusal);
            return;
        }

        call.PostedAt = now;
        _activeBytes += call.Request.Length;
        _active.Add(call);
        Route(now, call);
    }

    private KvResponse? RefusalOf(KvCall call)
    {
        if (IsClosed) return Fail(ErrorCode.ShuttingDown, $"node {NodeName} is being removed");
        if (Alarms.RefusalOf(call, NodeName) is { } alarmed) return alarmed;
        if (_active.Count >= _options.MaxCalls) return Overloaded($"{_active.Count} requests", _options.MaxCalls, _active.Count);
        if (_activeBytes + call.Request.Length <= _options.MaxCallBytes) return null;
        return Overloaded($"requests of {_activeBytes} bytes", _options.MaxCallBytes, _activeBytes);

        KvResponse Overloaded(string what, long limit, long actual) =>
            Fail(ErrorCode.Overloaded, $"{what} are under way, the limit is {limit}").Over(limit, actual);
    }

    /// <summary>Nobody would answer a forward that has no time left, and a write that was not appended would end unknown.</summary>
    private void Resume(long now, KvCall call)
    {
        if (now < call.DeadlineMicros) Route(now, call);
    }

    /// <summary>
    /// Whether a read must be repeated at a frame. From any thread. It has named a revision that the replica lacks, and only a frame tells
    /// whether that has come. Or its shard takes numbers, and this node had not heard that all do: others may show later revisions already.
    /// </summary>
    internal bool MustRereadAtRevision(KvCall call, KvResponse response)
    {
        if (call.IsWrite) return false;
        if (_map.HasOneSequence && response.IsFutureRevision) return true;
#if MUTANTS
        if (Mutants.On(Mutant.ReadMissesAdoption)) return false;
#endif
        return response.LacksReadRevision && call is { NeedsReadRevision: true, HasAskedSequencer: false, Operation: not KvOperation.Changes } and not InternalCall
            && _map.Current.Shards.Length > 1;
    }

    /// <summary>Begins an attempt: at the replica here, or at the node that leads, or later.</summary>
    private void Route(long now, KvCall call)
    {
        if (call.IsCompleted || call.IsCrossShard) return;
        ShardDescription shard = _map.Current.ByHash(call.Hash);
        (call.Group, call.RoutedVersion) = (new GroupId(shard.Id), shard.Epoch.Version);
        call.Attempts++;
        call.Misrouted = null;
        call.IsParked = false;
        call.MayBeAppended = false;
        call.Proposal = default;
        call.AttemptedAt = now;
        call.RetryAfterMicros = call.PatienceWith(default, _options.RetryMicros);
        ForgetForward(call);
        if (IsReopening && call is not InternalCall)
        {
            Park(call);
            return;
        }

        if (_map.HasOneSequence ? !PassesSequence(now, call) : call is { IsAhead: true, HasAskedSequencer: false } && Sequence.TryAwaitRevision(call)) return;

        LocalAttempt attempt = new(this, call, call.IsWrite ? _ownWrites.Of(call.Group) : null) { KnownVersion = call.RoutedVersion };
        bool mayRunHere = call.HasReadRevision ? TryMark(call, shard, attempt) : !call.SeesOwnWrites || _ownWrites.TryCatchUp(call, attempt);
        switch (mayRunHere ? _runner.TryRun(now, call.Group, call.Operation, call.Consistency, call.Request, attempt) : RunStatus.NotHere)
        {
            case RunStatus.Begun:
                Load.Count(call.Group, call.Operation, call.Request);
                (call.MayBeAppended, call.Proposal) = (call.HasEffects, attempt.Proposal);
                break;
            case RunStatus.Waiting: Load.Count(call.Group, call.Operation, call.Request); break;
            case RunStatus.Refused: break;
            case RunStatus.HandingOver: Park(call); break;
            case RunStatus.NotHere: AskElsewhere(now, call, attempt); break;
            case var status: throw new InvariantViolatedException($"{call.Group}: a request ended with {status}");
        }
    }

    /// <summary>In a cluster with one sequence. False: the call is not for its shard, or not yet.</summary>
    private bool PassesSequence(long now, KvCall call)
    {
        if (call is not InternalCall && Sequence.CrossShard!.TryTake(now, call)) return false;
        if (Sequence.TryAwaitRevision(call) || Serializable.TryAwaitRevision(now, call)) return false;
        if (call.Operation == KvOperation.NewestRevision) call.TryComplete(new KvResponse { Node = NodeName, Revision = call.ReadRevision });
        else if (call.PlannedVersion != 0 && call.PlannedVersion != call.RoutedVersion) call.TryComplete(Fail(ErrorCode.WrongShard, "the shard has split", call.Group));
        return !call.IsCompleted;
    }

    /// <summary>Whether the replica here should serve a read at its mark. A follower gets one short try, and goes on waiting after it.</summary>
    private bool TryMark(KvCall call, ShardDescription shard, LocalAttempt attempt)
    {
        attempt.Barrier = Sequence.BarrierFor(call, shard);
        if (_worker.Find(call.Group) is { Role: Role.Leader }) return true;
        if (call.WasReadHere || !_leaders.HasReplica(call.Group) || _worker.IsDiskStalled) return false;
        call.RetryAfterMicros = _options.RetryMicros / 10;
        return call.WasReadHere = true;
    }

    /// <summary>See <see cref="KvCall.EndsWithoutLeader"/>. A node without a replica goes by whether anybody has named a leader.</summary>
    private bool HasWaitedForLeader(long now, KvCall call)
    {
        long waited = now - call.PostedAt;
        if (!call.EndsWithoutLeader || waited < _options.LeaderlessMicros || (call.IsStaleRead && call.Attempts == 1)) return false;
        if (call.AwaitsFrame || call.LastConflict?.Conflict?.Kind == ConflictKind.NoSequencer) return waited >= LongLeaderless * _options.LeaderlessMicros;
        if (_leaderless.MicrosOf(now, call.Group) is not null) return IsLongLeaderless(now, call.Group);
        bool isUnderWay = call.ForwardNumber != 0 && _worker.IsAlive(now, call.ForwardedTo);
        return waited >= LongLeaderless * _options.LeaderlessMicros && !_leaders.IsLed(call.Group) && !isUnderWay;
    }

    private void AskElsewhere(long now, KvCall call, LocalAttempt attempt)
    {
        if (MayFollowerRead(now, call) && _worker.TryRead(now, call.Group, attempt))
        {
            call.WasReadHere = true;
            // This follower may have fallen behind, or be removed without knowing it. The leader must have time left to answer then.
            call.RetryAfterMicros = Math.Min(call.RetryAfterMicros, (call.DeadlineMicros - now) / 4);
            Load.Count(call.Group, call.Operation, call.Request);
            return;
        }

        if (_leaders.NodeToAsk(call, isLong: now - call.PostedAt >= _options.LeaderlessMicros) is var (node, boot))
            Forward(now, call, node, boot, attempt.Barrier);
        else Park(call);
    }

    /// <summary>
    /// A follower serves reads itself, at an index that its leader vouches for. It must keep up with that leader, or the read would wait
    /// for long.
    /// </summary>
    private bool MayFollowerRead(long now, KvCall call) =>
        call is { Info.Kind: OperationKind.Read, Consistency: KvConsistency.Linearizable, WasReadHere: false, HasReadRevision: false }
        && _leaders.HasReplica(call.Group) && RequestRunner.HasState(_worker.Find(call.Group))
        && _worker.AgeMicros(now, call.Group) < _options.RetryMicros;

    /// <summary>
    /// No answer for long. The node that was asked may be dead, which shows in no other way: the next call asks another one.
    /// </summary>
    private void OnSilence(long now, KvCall call)
    {
        ForgetHint(call);
        bool mayRepeat = call.IsRepeatable;
#if MUTANTS
        mayRepeat |= Mutants.On(Mutant.UnkeyedWriteRepeated);
#endif
        if (mayRepeat) Repeat(now, call);
        else if (call.Proposal.IsLost(_worker)) call.TryComplete(Fail(ErrorCode.OutcomeUnknown, "the replica that appended the write has lost track of it", call.Group));
        else if (call.ForwardNumber != 0 && IsAddresseeGone(now, call)) GiveUp(call);
        else if (call.ForwardNumber != 0) Inquire(now, call);
    }

    /// <summary>The request or its answer may have been lost with a connection. Sending the request again could apply it twice.</summary>
    private void Inquire(long now, KvCall call)
    {
#if MUTANTS
        if (Mutants.On(Mutant.LostAnswerAwaited)) return;
#endif
        if (now - call.InquiredAt < _options.RetryMicros || _links.ProtocolOf(call.ForwardedTo) < Hello.BudgetProtocol) return;
        if (++_inquiries > MaxInquiriesPerTick) return;
        call.InquiredAt = now;
        _links.Send(call.ForwardedTo, new InquiryFrame(_options.BootId, call.ForwardedToBoot, call.ForwardNumber).ToFrame().Written);
    }

    /// <summary>Once for each forward. A call that waits on must not undo what other calls have learned of the leader since.</summary>
    private void ForgetHint(KvCall call)
    {
        if (call.ForwardNumber == 0 || call.IsHintForgotten || call.AwaitsChange) return;
        call.IsHintForgotten = true;
        _leaders.Forget(call.Group, call.ForwardedTo);
    }

    /// <summary>Begins another attempt while the last one may still be under way somewhere.</summary>
    private void Repeat(long now, KvCall call)
    {
        // The leader here has it in its log, or APPLY here a stale read in its queue: asking again would add nothing but load.
        bool isUnderWayHere = call is { ForwardNumber: 0, HasWaitedHere: false } && _worker.Find(call.Group) is { } here
            && (call.IsStaleRead ? here.Applied >= call.LeastIndex : here.Role == Role.Leader && !call.Proposal.IsLost(_worker));
        if (isUnderWayHere) return;
        call.WasUnknown |= call.MayBeAppended;
        call.OnSilence(call.ForwardNumber == 0 ? default : call.ForwardedTo, _options.RetryMicros);
        Route(now, call);
    }

    /// <summary>Nobody waits any more for the answer of a forwarded attempt.</summary>
    private void ForgetForward(KvCall call)
    {
        if (call.ForwardNumber == 0) return;
        _forwarded.Remove(call.ForwardNumber);
        call.ForwardNumber = 0;
    }

    private void Forward(long now, KvCall call, NodeId node, ulong addresseeBoot, ReadBarrier? mark)
    {
        ReadOnlyMemory<byte> request = mark?.Wrap(call.Request) ?? call.Request;
        if (call.Info.ForOlderNode is { } rewrite && _links.ProtocolOf(node) < Hello.BudgetProtocol) request = rewrite(request);
        if (_links.ProtocolOf(node) < Hello.EtcdProtocol
            && _runner.AdaptToFirstRelease(ref request, call.Group, "the node that leads the shard") is { } refusal)
        {
            call.TryComplete(refusal);
            return;
        }

        ulong number = ++_nextNumber;
        call.ForwardNumber = number;
        (call.ForwardedTo, call.ForwardedToBoot) = (node, addresseeBoot);
        call.RetryAfterMicros = call.PatienceWith(node, _options.RetryMicros);
        call.IsHintForgotten = false;
        call.MayBeAppended = call.HasEffects;
        _forwarded.Add(number, call);
        ulong remaining = (ulong)Math.Max(0, call.DeadlineMicros - now);
        ForwardFrame frame = new(_options.BootId, addresseeBoot, number, Hops: 1, remaining, call.Group, call.RoutedVersion, request)
        {
            AuthRevision = call.AuthRevision ?? AuthRevision,
        };
        SendStatus status = _links.Send(node, frame.ToFrame().Written);
        if (status != SendStatus.Queued) OnNotSent(call, node, status);
    }

    /// <summary>The frame will never arrive, so nothing was appended.</summary>
    private void OnNotSent(KvCall call, NodeId node, SendStatus status)
    {
        call.MayBeAppended = false;
        ForgetForward(call);
        if (status == SendStatus.Full)
        {
            call.TryComplete(Fail(ErrorCode.Overloaded, "too much waits to be sent to the shard's leader", call.Group));
            return;
        }

        _leaders.OnUnreachable(call.Group, node);
        Park(call);
    }

    private void OnAnswer(long now, NodeId from, in AnswerFrame answer)
    {
        if (answer.OriginBoot != _options.BootId || !_forwarded.Remove(answer.Number, out KvCall? call)) return;
        KvResponse response = answer.Response.AsAnswerTo(call.Operation);
        call.ForwardNumber = 0;
        Serializable.OnAnswer(response);
        if (response.Error == ErrorCode.NoLeader && response.Conflict is null)
        {
            // Definitely not appended there. Another node is asked at the next tick: without a pause, two nodes that name each other
            // would be asked in a tight loop. The two cases below cannot loop, and ask sooner.
            call.MayBeAppended = false;
            Park(call);
            if (call.IsStaleRead) return;
            _leaders.OnHint(call.Group, response.LeaderHint);
            // The replica here has heard of another leader while the call was on its way.
            if (_leaders.KnownLeaderOf(call.Group) is { } leader && leader != from) Resume(now, call);
            else if (_map.IsKeptUp && !_leaders.HasReplica(call.Group)) SearchOn(now, call);
            return;
        }

        if (!call.HasReadRevision && OwnWrites.IsTooOld(call, response))
        {
            Park(call);
            if (_ownWrites.TryAskAgain(call, from)) Resume(now, call);
            return;
        }

        bool isLost = response.Error == ErrorCode.OutcomeUnknown;
        bool hasRun = !isLost && response.Error != ErrorCode.Overloaded && response.Error != ErrorCode.RightsChanged;
        if (call.IsWrite) _ownWrites.Of(call.Group).OnAnswered(response);
        if (call.IsTransfer) _leaders.OnHint(call.Group, default); // Whoever led has just given that up.
        else if (call is { IsStaleRead: false, HasReadRevision: false } && hasRun) _leaders.OnHint(call.Group, from); // It leads, or it would have refused.
        Complete(now, call, isLost && call.IsTransfer ? response with { Error = ErrorCode.TransferUnknown } : response);
    }

    private void SearchOn(long now, KvCall call)
    {
        if (call.Redirects++ < PromptRedirects)
        {
            Resume(now, call);
        }
        else if (now - call.PostedAt < YoungCallMicros)
        {
            PauseBriefly(now, call);
        }
    }

    private void PauseBriefly(long now, KvCall call)
    {
        Park(call);
        _pausedBriefly.Add(call);
        _worker.WakeAt(now + ShortPauseMicros);
    }

    /// <summary>
    /// Passes an answer on, unless it says that the shard has split. Then a call whose hash has gone to another shard follows it. A call
    /// on keys of both halves is answered as soon as the map shows the split, and its maker plans anew.
    /// </summary>
    private void Complete(long now, KvCall call, KvResponse response)
    {
        if (call.IsCrossShard && response.Error is not null) return; // It speaks of an attempt before the plan began.
        if (response.Conflict is { } conflict && now < call.DeadlineMicros)
        {
            OnConflict(now, call, response, conflict);
            return;
        }

        // The frame of a serializable read may be old, so it does not prove that a revision lies in the future.
        if (call.PrefersReadRevision && response.IsFutureRevision) call.DropReadRevision();
        if (!call.HasReadRevision && MustRereadAtRevision(call, response))
        {
            (call.IsAhead, call.WasReadHere) = (true, false);
            Route(now, call);
            return;
        }

        bool isFinal = !response.IsMisrouted || now >= call.DeadlineMicros;
#if MUTANTS
        isFinal |= Mutants.On(Mutant.SplitShownToClients);
#endif
        if (isFinal) call.TryComplete(_map.IsAdopted ? response.OutOfTime() : response);
        else if (!_map.TryReach(response.Group, response.Epoch.Version)) call.Misrouted = response;
        else if (response.Error is not null && MayGoOn(call, response)) Route(now, call);
        else call.TryComplete(response);
    }

    /// <summary>With one sequence a split parts no call: one that was routed before it is routed again.</summary>
    private bool MayGoOn(KvCall call, KvResponse misrouted) => _map.Current.ByHash(call.Hash).Id != misrouted.Group.Value
        || (_map.IsAdopted && call.RoutedVersion < misrouted.Epoch.Version);

    /// <summary>The attempt has done nothing. A plan hears of what it must mend itself.</summary>
    private void OnConflict(long now, KvCall call, KvResponse response, Conflict conflict)
    {
        (call.MayBeAppended, call.Proposal, call.LastConflict) = (false, default, response);
        switch (conflict.Kind)
        {
            case ConflictKind.Late when call.Redirects++ < PromptRedirects:
                Route(now, call);
                break;
            case ConflictKind.Late or ConflictKind.NoSequencer:
                Park(call);
                break;
            case ConflictKind.Locked when call.Operation is not (KvOperation.Prepare or KvOperation.Finish):
                PauseBriefly(now, call);
                break;
            case var _ when call is InternalCall:
                call.TryComplete(response);
                break;
            case var _ when !_map.TryReach(response.Group, response.Epoch.Version):
            case ConflictKind.Spread or ConflictKind.NoTicket when !_map.HasOneSequence:
                call.Misrouted = response;
                break;
            default:
                if (!_map.HasOneSequence || !Sequence.CrossShard!.TryTake(now, call, conflict)) call.TryComplete(response);
                break;
        }
    }

    /// <summary>
    /// The process that the call was forwarded to has most likely died, and its answer with it: it has restarted, or another node leads. If
    /// no replica here knows the leader, the node's heartbeats decide.
    /// </summary>
    private bool IsAddresseeGone(long now, KvCall call)
    {
        if (_links.BootIdOf(call.ForwardedTo) != call.ForwardedToBoot) return true;
        if (_leaders.KnownLeaderOf(call.Group) is { } leader) return leader != call.ForwardedTo;
        return now - call.AttemptedAt >= 2 * _options.LeaderlessMicros && !_worker.IsAlive(now, call.ForwardedTo);
    }

    private void GiveUp(KvCall call) => call.TryComplete(call.IsTransfer
        ? Fail(ErrorCode.TransferUnknown, "the node that led the shard leads it no more and has not answered", call.Group)
        : Fail(ErrorCode.OutcomeUnknown, "the node it was forwarded to is gone or no longer leads the shard, and has not answered; it may have appended the write", call.Group));

    private void Expire(KvCall call)
    {
        if (IsReopening && call is not InternalCall && !call.MayBeAppended && !call.WasUnknown)
            call.TryComplete(Fail(ErrorCode.NoLeader, NotReopened, call.Group));

        bool isLed = _leaders.IsLed(call.Group);
        ForgetHint(call);
        bool mayBeApplied = call.MayBeAppended || call.WasUnknown;
#if MUTANTS
        if (Mutants.On(Mutant.DefiniteFailureAfterAppend)) mayBeApplied = false;
#endif
        KvResponse? hindered = call.AwaitsFrame ? new Conflict(ConflictKind.NoSequencer).ToResponse(NodeName, call.Group) : call.LastConflict;
        call.TryComplete(hindered is not null && !mayBeApplied
            ? _map.IsAdopted ? hindered.OutOfTime() : hindered
            : call.IsStaleRead
            ? Fail(ErrorCode.Deadline, "no replica could be reached before the deadline", call.Group)
            : mayBeApplied && call.IsTransfer
            ? Fail(ErrorCode.TransferUnknown, "the leader was asked to hand over and had not answered when the deadline passed", call.Group)
            : mayBeApplied
            ? Fail(ErrorCode.OutcomeUnknown, "the write may have been appended; its outcome was not known when the deadline passed", call.Group)
            : isLed && !call.HasEffects
            ? Fail(ErrorCode.Deadline, "the shard has a leader, as far as is known here, but had not answered when the deadline passed", call.Group)
            : Fail(ErrorCode.NoLeader, $"no leader could be reached before the deadline{(call.IsWrite ? "; nothing was appended" : "")}", call.Group));
    }

    private KvResponse Fail(ErrorCode error, string detail, GroupId group = default) => KvResponse.Fail(error, detail, NodeName, group);

    private sealed record Retry(KvCall Call);

    private sealed record Completion(KvCall Call, KvResponse Response, int Attempt);
}
