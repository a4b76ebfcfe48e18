using RaftKv.Contracts;
using RaftKv.Contracts.Etcd;

namespace RaftKv.Kv;

/// <summary>
/// Runs one write that needs several shards: a transaction, the end of a lease, or any write whose lease or fence lives elsewhere. The other
/// shards prepare, the home decides and answers, and the others commit afterwards.
/// </summary>
/// <remarks>
/// It aborts only while no Finish can be in a log. After silence the outcome is unknown, and the shards find it out by themselves. Where
/// locks collide the older transaction waits, and the younger one gives up its locks and tries again.
/// </remarks>
/// <param name="hash">That the request was routed by.</param>
internal sealed class TxnPlan(PlanCalls calls, CoordinatorState shared, byte[] encoded, ulong hash)
{
    private static readonly KvRequest s_nothing = new(KvOperation.EtcdTxn, default);

    private readonly KvRequest _request = KvRequest.Decode(encoded);
    private TxnRequest? _etcd;
    private KvTxn? _txn;
    private UsedRange[] _uses = [];
    private List<LeaseTicket> _tickets = [];
    private TxnId _id;
    private uint _patienceMillis;
    private bool _givesWay;

    /// <summary>The end of the last attempt in the other shards.</summary>
    private Pending<bool>? _resolving;

    /// <summary>The spread of the lease that the plan ends or grants.</summary>
    public ulong Spread { get; set; }

    /// <inheritdoc cref="TxnPart.IsExpiry"/>
    public bool IsExpiry { get; init; }

    /// <summary>A shard has missed a ticket.</summary>
    public bool NeedsTickets { get; set; }

    /// <summary>An attempt with an idempotency key has ended unknown, and was repeated.</summary>
    public bool WasUnknown { get; private set; }

    /// <summary>A step that may itself have been applied has ended the plan before it could take effect.</summary>
    public static KvResponse BeforeAnyEffect(KvResponse step) => step.Error == ErrorCode.OutcomeUnknown
        ? step with { Error = ErrorCode.Deadline, Detail = $"shard {step.Group.Value} had not answered when the deadline passed; nothing was applied" }
        : step;

    /// <summary>Brings a decision to its parts, and then lets the home forget it. False: somebody must do that again.</summary>
    public static async Pending<bool> CommitAsync(PlanCalls calls, KeptDecision kept, ulong home)
    {
        bool isDone = await ResolveAsync(calls, kept.Parts.Select(part => new Resolution(ResolutionKind.Commit, kept.Id, part, kept.Decision)));
#if MUTANTS
        isDone |= Mutants.On(Mutant.DecisionForgottenEarly);
#endif
        if (isDone) _ = calls.Send(new Resolution(ResolutionKind.Forget, kept.Id, home).ToRequest(), home);
        return isDone;
    }

    public async Pending<KvResponse> RunAsync()
    {
        ParsedWrite parsed = new(_request);
        (_etcd, _txn, _uses) = (parsed.Etcd, parsed.Txn, parsed.Footprint.Uses.ToArray());
        _id = shared.NewId(calls.Watermarks.Position.Newest);
        Pending<bool> end = new();
        try
        {
            bool hasParts = Divide(calls.Map).Others.Length > 0;
            if (hasParts && (!await shared.Queues.AwaitTurnAsync(_uses, calls.DeadlineMicros, end) || calls.IsOver))
                return new Conflict(ConflictKind.Locked).ToResponse(calls.Host.Router.NodeName, default);
            return await AttemptAllAsync();
        }
        finally
        {
            if (_resolving is { IsCompleted: false }) _resolving.OnCompleted(() => end.Complete(true));
            else end.Complete(true);
        }
    }

    private static async Pending<bool> ResolveAsync(PlanCalls calls, IEnumerable<Resolution> resolutions)
    {
        bool isDone = true;
        foreach (Pending<KvResponse> sent in resolutions.Select(one => calls.Send(one.ToRequest(), one.Hash)).ToArray()) isDone &= (await sent).Error is null;
        return isDone;
    }

    private async Pending<KvResponse> AttemptAllAsync()
    {
        for (ulong passed = 0; ; _id = _id with { Retries = _id.Retries + 1 })
        {
            _tickets = await shared.Tickets.GetAsync(calls, _uses, NeedsTickets, _request.User);
            Division division = Divide(calls.Map);
            if (_etcd is not null && !division.IsWhole) new TxnReader(calls, encoded).ExpectShared(_etcd);
            long begunAt = calls.Host.Now;
            KvResponse answer = await AttemptAsync(division);
            shared.OnSeen(answer.Revision);
            if (answer.Error is null) return division.IsWhole ? answer : await CompleteAsync(answer);
            if (answer.Error == ErrorCode.BadRevision && !division.IsWhole && NamesRevisionIn(passed, answer.Revision))
            {
                // A part has voted before a revision that the home has seen come. The next votes are later than both.
                passed = answer.Revision;
                if (!await AwaitResolvedAsync()) return BeforeAnyEffect(answer with { Error = ErrorCode.OutcomeUnknown });
                continue;
            }

            bool isRepeated = answer.Error == ErrorCode.OutcomeUnknown && !_request.IdempotencyKey.IsEmpty;
            WasUnknown |= isRepeated;
            if ((answer.Conflict is null && !answer.IsMisrouted && !isRepeated) || answer.Conflict?.Kind == ConflictKind.NoSequencer) return answer;

            NeedsTickets = answer.Conflict?.Kind == ConflictKind.NoTicket;
            Spread |= answer.Conflict?.Spread ?? 0;
            if (answer.Conflict is { Kind: ConflictKind.Aborted, Holder: var floor })
            {
                // If the votes have taken too long, they will take as long again.
                shared.OnSeen(floor.Number + 1);
                long patience = Math.Clamp(calls.DeadlineMicros - calls.Host.Now, 0, 2 * (calls.Host.Now - begunAt));
                (_id, _patienceMillis) = (shared.NewId(calls.Watermarks.Position.Newest), (uint)(patience / 1_000));
            }

            if (!await calls.PauseAsync() || !await AwaitResolvedAsync()) return answer.OutOfTime();
        }
    }

    /// <summary>The next attempt would collide with the parts of the last one.</summary>
    private async Pending<bool> AwaitResolvedAsync()
    {
        if (_resolving is not { IsCompleted: false }) return !calls.IsOver;
        Pending<bool> first = calls.Host.Until(calls.DeadlineMicros);
        _resolving.OnCompleted(() => first.Complete(true));
        return await first && !calls.IsOver;
    }

    private bool NamesRevisionIn(ulong after, ulong last) =>
        _etcd is not null && EtcdTxn.Operations(_etcd).Any(one => one.RequestRange?.Revision > (long)after && one.RequestRange.Revision <= (long)last);

    private Division Divide(ShardMap map)
    {
        ShardDescription[] touched = _etcd is not null || _txn is not null ? EtcdParts.ShardsOf(_uses.Select(static used => used.Keys), map) : [];
        bool isWhole = touched.Length <= 1;
        ShardDescription[] locked = isWhole ? touched : _etcd is null ? touched : EtcdParts.ShardsOf(EtcdParts.Locked(_etcd), map);

        // The idempotency record of a transaction is with its smallest key. Any other is best decided where it writes.
        ulong? written = _uses.Where(static used => (used.Use & KeyUse.Write) != 0).Select(static used => used.Keys.Hash).FirstOrDefault(static one => one is not null);
        ShardDescription home = _etcd is null ? map.ByHash(hash) : written is { } one ? map.ByHash(one) : locked[(int)(_id.Counter % (ulong)locked.Length)];
        IEnumerable<ShardDescription> others = locked.Concat(Spread == 0 ? [] : map.Shards.Where(shard => LeaseSpread.Touches(Spread, shard.Range)));
        if (_request.Fence is { } fence) others = others.Append(map.ByKey(fence.Key.Span));
        return new Division(home, [.. others.Where(shard => shard.Id != home.Id).DistinctBy(static shard => shard.Id)], isWhole);
    }

    private async Pending<KvResponse> AttemptAsync(Division division)
    {
        _givesWay = false;
        Pending<KvResponse>[] prepares = [.. division.Others.Select(shard => SendAsync(PartOf(division, shard).As(KvOperation.Prepare), shard))];
        KvResponse[] votes = new KvResponse[prepares.Length];
        for (int i = 0; i < votes.Length; i++) votes[i] = await prepares[i];

        // What cannot be mended comes first, then what must be.
        KvResponse? refusal = votes.Where(static vote => vote.Error is not null)
            .MinBy(static vote => vote.Conflict?.Kind == ConflictKind.Locked ? 2 : vote.Conflict is not null || vote.IsMisrouted ? 1 : 0);
        KvResponse answer = refusal is not null ? BeforeAnyEffect(refusal) : await SendAsync(FinishOf(division, votes), division.Home);
        if (votes.Length == 0) return answer;

        List<ulong> parts = [.. division.Others.Where((_, i) => votes[i].Error is null || votes[i].Error == ErrorCode.OutcomeUnknown).Select(static shard => shard.Range.Start)];
        bool isInDoubt = answer.Error == ErrorCode.OutcomeUnknown;
#if MUTANTS
        isInDoubt &= !Mutants.On(Mutant.AbortInDoubt);
#endif
        if (answer.Decision is { } decision) _resolving = CommitAsync(calls.Host.BackgroundCalls(), new KeptDecision(_id, decision, parts), division.Home.Range.Start);
        else if (!isInDoubt) _resolving = ResolveAsync(calls.Host.BackgroundCalls(), parts.Select(part => new Resolution(ResolutionKind.Abort, _id, part)));
        return answer;
    }

    /// <summary>Sends a Prepare or a Finish, and again for as long as only younger transactions are in its way.</summary>
    private async Pending<KvResponse> SendAsync(KvRequest step, ShardDescription shard)
    {
        while (true)
        {
            KvResponse answer = await calls.Send(step, shard);
            bool waits = answer.Conflict is { Kind: ConflictKind.Locked, Holder: var holder } && _id.IsOlderThan(holder);
            _givesWay |= answer.Error is not null && !waits;
            if (!waits || _givesWay || !await calls.PauseAsync()) return answer;
        }
    }

    private TxnPart PartOf(Division division, ShardDescription shard)
    {
        bool isWhole = division.IsWhole && shard.Id == division.Home.Id;
        KvRequest inner = division.IsWhole ? _request.Operation is KvOperation.Revoke or KvOperation.Grant ? _request : s_nothing
            : new KvRequest(_request.Operation, default, _etcd is not null ? EtcdParts.PartOf(_etcd, shard.Range) : TxnReader.PartOf(_txn!, shard.Range));
        return new TxnPart(_id, shard.Epoch.Version, isWhole ? encoded : (inner with { Fence = _request.Fence, User = _request.User }).Encode())
        {
            Home = division.Home.Range.Contains(hash) ? hash : division.Home.Range.Start,
            IsWhole = isWhole,
            PatienceMillis = _patienceMillis,
            Tickets = _tickets,
        };
    }

    private KvRequest FinishOf(Division division, KvResponse[] votes)
    {
        TxnPart part = PartOf(division, division.Home) with
        {
            Votes = [.. votes.Select(static vote => vote.Value)],
            IsExpiry = IsExpiry,
            Fingerprint = _request.IdempotencyKey.IsEmpty ? 0 : KvRequest.FingerprintOf(encoded),
        };
        return part.As(KvOperation.Finish) with
        {
            IdempotencyKey = _request.IdempotencyKey,
            IdempotencyWindowMillis = _request.IdempotencyWindowMillis,
            Fence = _request.Fence,
        };
    }

    /// <summary>The transaction has taken effect. Reads what its answer lacks.</summary>
    private async Pending<KvResponse> CompleteAsync(KvResponse decided)
    {
        calls.HasWritten = true;
        TxnReader reader = new(calls, encoded);
        KvResponse read;
        try
        {
            read = _txn is not null
                ? await reader.WithValuesAsync(_txn, decided, decided.Revision - 1)
                : await reader.AnswerAsync(_etcd!, decided.Decision!.Path, decided.Decision.Revision - 1);
        }
        catch (PlanFailedException failed)
        {
            read = failed.Answer;
        }

        return read.Merge is null ? With(read) : decided with { Items = read.Items, Merge = () => With(read.Merged()) };

        KvResponse With(KvResponse found)
        {
            if (found.Error is null) return decided with { Revision = found.Revision, Value = found.Value, Items = found.Items, Decision = null };
            string detail = $"it was applied at revision {decided.Revision}, but its answer could not be read: {found.Error.Code}: {found.Detail}";
            return KvResponse.Fail(ErrorCode.OutcomeUnknown, detail, decided.Node, decided.Group);
        }
    }

    /// <param name="IsWhole">All its keys are in the home.</param>
    private sealed record Division(ShardDescription Home, ShardDescription[] Others, bool IsWhole);
}

/// <summary>What the writes over shards of one node share. Owned by STEP.</summary>
internal sealed class CoordinatorState(PlanHost host)
{
    private ulong _counter;
    private ulong _newest = 1;

    public TicketCache Tickets { get; } = new();

    /// <summary>The shards that <see cref="GrantPlan"/> need not search, because all their leases can be found through their ids.</summary>
    public HashSet<ulong> ShardsWithoutTwins { get; } = [];

    public KeyQueues Queues { get; } = new(host);

    /// <summary>A node that leads no shard asks the sequencer for nothing, and would always make the oldest ids.</summary>
    public void OnSeen(ulong revision) => _newest = Math.Max(_newest, revision);

    public TxnId NewId(ulong newest) => new(Math.Max(_newest, newest), host.Router.Options.BootId, ++_counter, 0);
}
