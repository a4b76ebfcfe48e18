using System.Runtime.InteropServices;
using RaftKv.Contracts;
using RaftKv.MultiRaft;
using RaftKv.Raft;

namespace RaftKv.Kv;

/// <summary>
/// Holds the writes of the shards that this node leads until they have numbers, and its reads until they have a frame. One question at a
/// time goes to the sequencer for all of them.
/// </summary>
/// <remarks>
/// An answer serves only those that waited when its question first left. So whatever begins after something else has ended gets a later
/// revision. A write that waits here is not appended. Owned by <see cref="Router"/>; on the STEP thread. Hot path.
/// </remarks>
internal sealed class RevisionGate(RouterOptions options, GroupWorker worker, KnownWatermarks watermarks, Action<long, KvCall> onReadRevision)
{
    private static readonly byte[] s_fill = new KvRequest(KvOperation.Fill, default).Encode();

    private readonly Dictionary<GroupId, ShardQueue> _shards = [];
    private readonly List<ShardQueue> _due = [];
    private readonly List<ShardQueue> _asked = [];
    private List<KvCall> _reads = [];
    private List<KvCall> _askedReads = [];
    private RevisionRequest? _open;
    private ulong _lastId = options.BootId;
    private long _openedAt;
    private long _sentAt;

    /// <summary>Something has come since the open question was last sent.</summary>
    private bool _hasDemand;

    /// <summary>The open question has had no answer for long. Writes are refused meanwhile, so that nobody takes them for appended.</summary>
    public bool IsStalled { get; private set; }

    public bool HasCalls => _due.Count > 0 || (_open is not null && (!IsStalled || _hasDemand));

    public GateCounts Counts { get; } = new();

    /// <summary>For how long the open question has waited, in µs.</summary>
    public long WaitedMicros(long now) => _open is null ? 0 : now - _openedAt;

    /// <summary>False: the sequencer does not answer.</summary>
    public bool TryAdd(GroupId group, Attempt attempt, ReadOnlyMemory<byte> request, byte level, uint count)
    {
        _hasDemand = true;
        if (!IsStalled) Due(group).Waiting.Add(new WaitingWrite(attempt, request, level, count));
        return !IsStalled;
    }

    public void AddExpiry(GroupId group)
    {
        _hasDemand = true;
        if (_shards.GetValueOrDefault(group) is { HasExpiry: true } || IsStalled) return;
        ShardQueue shard = Due(group);
        shard.HasExpiry = true;
        shard.Waiting.Add(new WaitingWrite(null, KvRequest.ExpireCommand, 0, KvStateMachine.ExpiryRevisions));
    }

    /// <summary>A read waits for this mark. If no write is going to reach it, an empty one does.</summary>
    public void Require(RaftGroup leader, ulong watermark)
    {
#if MUTANTS
        if (Mutants.On(Mutant.NobodyFills)) return;
#endif
        if (_shards.GetValueOrDefault(leader.Group)?.HasAppended(leader.Term, watermark) == true) return;
        ShardQueue shard = Due(leader.Group);
        (shard.RequiredWatermark, _hasDemand) = (Math.Max(shard.RequiredWatermark, watermark), true);
    }

    public void AddRead(KvCall read)
    {
        _hasDemand = true;
#if MUTANTS
        if (Mutants.On(Mutant.ReadTakesEarlierQuestion) && _open is not null) _askedReads.Add(read);
#endif
        _reads.Add(read);
    }

    /// <summary>Asks for all that waits, unless a question is open.</summary>
    public void OnTurn(long now)
    {
        if (_open is not null || (_due.Count == 0 && _reads.Count == 0)) return;
#if MUTANTS
        foreach (ShardQueue shard in _due.Where(static shard => shard is { Spare: > 0, Waiting: [{ Count: 1 }] }).ToList())
        {
            (WaitingWrite write, ulong spare, shard.Spare) = (shard.Waiting[0], shard.Spare, 0);
            shard.Waiting.Clear();
            TryAppend(now, shard, write, spare);
        }
#endif
        List<RevisionReservation> reservations = [];
        _due.RemoveAll(shard => TryAskFor(shard, reservations));
        if (reservations.Count == 0 && _reads.Count == 0) return;
        (_askedReads, _reads) = (_reads, _askedReads);
        (_open, _openedAt, _sentAt, _hasDemand) = (new RevisionRequest(++_lastId, watermarks.Position, reservations), now, now, false);
        Counts.OnAsked();
        watermarks.Link!.Ask(_open, isRepeated: false);
    }

    public void OnTick(long now)
    {
        Counts.WaitedMicros = now - _sentAt < GateCounts.ShownMicros ? WaitedMicros(now) : 0;
        if (_open is null) return;
        if (!IsStalled && now - _openedAt >= options.LeaderlessMicros) Stall();
        _reads.RemoveAll(static read => read.IsCompleted);
        _askedReads.RemoveAll(static read => read.IsCompleted);
        bool isNeeded = !IsStalled || _hasDemand || _reads.Count + _askedReads.Count > 0;
        if (isNeeded && now - _sentAt >= options.RetryMicros / 10) Resend(now);
    }

    /// <summary>Sends the open question again, if there is one.</summary>
    public void Resend(long now)
    {
        if (_open is null) return;
        (_sentAt, _hasDemand) = (now, false);
        watermarks.Link!.Ask(_open, isRepeated: true);
    }

    /// <summary>The known frame has taken that of the answer.</summary>
    public void OnAnswer(long now, RevisionAnswer answer)
    {
        if (answer.Id != _open?.Id || answer.FirstRevisions.Count != _asked.Count) return;
        (_open, IsStalled) = (null, false);
        for (int i = 0; i < _asked.Count; i++) Append(now, _asked[i], answer.FirstRevisions[i]);
        _asked.Clear();
        foreach (KvCall read in _askedReads) onReadRevision(now, read);
        _askedReads.Clear();
    }

    private ShardQueue Due(GroupId group)
    {
        ShardQueue shard = CollectionsMarshal.GetValueRefOrAddDefault(_shards, group, out _) ??= new ShardQueue(group);
        if (!shard.IsDue) _due.Add(shard);
        shard.IsDue = true;
        return shard;
    }

    /// <summary>False: the leader has not applied an entry of its term, and so knows neither its hashes nor its revision.</summary>
    private bool TryAskFor(ShardQueue shard, List<RevisionReservation> reservations)
    {
        RaftGroup? leader = worker.Find(shard.Group) is { Role: Role.Leader } group ? group : null;
        if (leader is { IsSettledLeader: false }) return false;
        (shard.IsDue, ulong watermark, shard.RequiredWatermark) = (false, shard.RequiredWatermark, 0);
        if (leader is null || worker.MachineOf(shard.Group) is not KvStateMachine machine)
        {
            Drop(shard, shard.Waiting, static attempt => attempt.OnSuperseded());
            return true;
        }

        if (shard.Waiting.Count == 0 && machine.CommittedRevision < watermark && !shard.HasAppended(leader.Term, watermark))
        {
            shard.Waiting.Add(new WaitingWrite(null, s_fill, FeatureLevel.WithBudget, 1));
            Counts.OnFill();
        }

        if (shard.Waiting.Count == 0) return true;
        (shard.Asked, shard.Waiting) = (shard.Waiting, shard.Asked);
        uint count = 0;
        foreach (WaitingWrite write in shard.Asked) count += write.Count;
#if MUTANTS
        if (Mutants.On(Mutant.LaterWriteTakesNumber)) count++;
#endif
        reservations.Add(new RevisionReservation(machine.Members.Range, machine.CommittedRevision, count));
        _asked.Add(shard);
        return true;
    }

    private void Append(long now, ShardQueue shard, ulong revision)
    {
        foreach (WaitingWrite write in shard.Asked)
        {
            if (TryAppend(now, shard, write, revision)) shard.Appended = (worker.Find(shard.Group)!.Term, revision + write.Count - 1);
            revision += write.Count;
        }

#if MUTANTS
        if (Mutants.On(Mutant.LaterWriteTakesNumber)) shard.Spare = revision;
#endif
        Counts.OnReserved(shard.Asked.Count);
        shard.Asked.Clear();
    }

    private bool TryAppend(long now, ShardQueue shard, in WaitingWrite write, ulong revision)
    {
        if (write.IsExpiry)
        {
            shard.HasExpiry = false;
            return worker.Find(shard.Group) is { Role: Role.Leader } && worker.ProposeDeadlines(now, shard.Group, revision);
        }

        if (write.Attempt is { IsCurrent: false }) return false;
        (ProposeStatus status, LogIndex index, _) = worker.Propose(now, shard.Group, write.Level, write.Request, write.Attempt, revision);
        if (status == ProposeStatus.Appended) write.Attempt?.OnAppended(new Proposal(shard.Group, worker.Find(shard.Group)!.Replica, index));
        else if (status == ProposeStatus.Busy) write.Attempt?.Refuse(KvResponse.Fail(ErrorCode.Overloaded, RequestRunner.Busy, options.NodeName, shard.Group));
        else write.Attempt?.OnSuperseded();
        return status == ProposeStatus.Appended;
    }

    private void Stall()
    {
        IsStalled = true;
        foreach (ShardQueue shard in _asked) Drop(shard, shard.Asked, attempt => Refuse(shard, attempt));
        foreach (ShardQueue shard in _due) Drop(shard, shard.Waiting, attempt => Refuse(shard, attempt));

        void Refuse(ShardQueue shard, Attempt attempt) => attempt.Refuse(new Conflict(ConflictKind.NoSequencer).ToResponse(options.NodeName, shard.Group));
    }

    private static void Drop(ShardQueue shard, List<WaitingWrite> writes, Action<Attempt> tell)
    {
        foreach (WaitingWrite write in writes)
        {
            if (write.IsExpiry) shard.HasExpiry = false;
            else if (write.Attempt is { IsCurrent: true } attempt) tell(attempt);
        }

        writes.Clear();
    }

    /// <param name="Attempt">Null for an entry of the leader's own.</param>
    private readonly record struct WaitingWrite(Attempt? Attempt, ReadOnlyMemory<byte> Request, byte Level, uint Count)
    {
        public bool IsExpiry => Attempt is null && Count == KvStateMachine.ExpiryRevisions;
    }

    private sealed class ShardQueue(GroupId group)
    {
        public GroupId Group => group;

        public List<WaitingWrite> Waiting { get; set; } = [];

        /// <summary>Those of the open question.</summary>
        public List<WaitingWrite> Asked { get; set; } = [];

        public bool IsDue { get; set; }

        public bool HasExpiry { get; set; }

        public ulong RequiredWatermark { get; set; }
#if MUTANTS

        public ulong Spare { get; set; }
#endif

        /// <summary>The last number that a leader here has appended.</summary>
        public (Term Term, ulong Revision) Appended { get; set; }

        public bool HasAppended(Term term, ulong watermark) => Appended.Term == term && Appended.Revision >= watermark;
    }
}

/// <summary>What a node's gate has done since its start. STEP counts, and any thread reads.</summary>
public sealed class GateCounts
{
    public long Requests { get; private set; }

    /// <summary>Entries that have got numbers.</summary>
    public long Writes { get; private set; }

    public long Fills { get; private set; }

    /// <summary>A stalled gate refuses calls at once. Its wait is shown for this long after the last one, so that a scrape can see it.</summary>
    internal const long ShownMicros = 30_000_000;

    /// <summary>For how long the open question had waited for the sequencer at the last tick.</summary>
    public long WaitedMicros { get; internal set; }

    internal void OnAsked() => Requests++;

    internal void OnReserved(int writes) => Writes += writes;

    internal void OnFill() => Fills++;
}
