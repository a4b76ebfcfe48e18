using RaftKv.Contracts;

namespace RaftKv.Kv;

/// <summary>
/// Coordinates the two-phase commit of one write that involves several shards. First, a Prepare request makes each participant lock its
/// keys and vote. Next, a Finish request carries the votes to the home shard, which decides whether the write commits. Finally, the plan
/// sends the decision to the participants.
/// </summary>
/// <remarks>
/// If the home shard does not answer, it may still have committed, so the plan must not abort. The participants then learn the decision
/// through <see cref="TxnResolver"/>. docs/internals/transactions.md describes the protocol.
/// </remarks>
/// <param name="hash">
/// The hash that the request was routed by. The shard that owns this hash becomes the home shard. An etcd transaction instead chooses its
/// home shard from its keys.
/// </param>
internal sealed class TxnPlan(PlanCalls calls, CoordinatorState coordinator, byte[] encoded, ulong hash)
{
    private static readonly KvRequest s_emptyTxn = new(KvOperation.EtcdTxn, default);

    private readonly ParsedWrite _write = new(KvRequest.Decode(encoded));
    private UsedRange[] _uses = [];
    private List<LeaseTicket> _tickets = [];
    private TxnId _id;
    private uint _extraTimeoutMillis;

    /// <summary>The duration of the last attempt that a participant has aborted for being too slow.</summary>
    private long _abortedAfterMicros;

    /// <summary>Whether a shard has made the current attempt fail, so that waiting for locks in other shards is pointless.</summary>
    private bool _hasAttemptFailed;

    /// <summary>The participant in which an older transaction's lock has ended the last retry, or null.</summary>
    private ulong? _lockedShard;

    /// <summary>The background work that sends the last attempt's commit or abort to its participants.</summary>
    private Pending<bool>? _resolving;

    /// <summary>
    /// The hash ranges whose shards must take part in a lease revoke or grant, as a <see cref="LeaseSpread"/> bitmap. A revoke needs every
    /// shard that may hold keys of the lease. A grant needs the shard that the lease id hashes to, which keeps the id unique.
    /// </summary>
    public ulong Spread { get; set; }

    /// <summary>
    /// Whether the write ends expired leases. The home shard then checks that they really have expired. The admission window must have
    /// admitted such a write already.
    /// </summary>
    public bool IsExpiry { get; init; }

    /// <summary>
    /// Whether the next attempt must fetch new proofs (tickets) that its leases exist, instead of using cached ones, because a shard has
    /// reported a ticket as missing or outdated.
    /// </summary>
    public bool NeedsFreshTickets { get; set; }

    /// <summary>
    /// Whether any attempt at a write with an idempotency key has ended with an unknown outcome. The plan retries such a write. Even if
    /// every retry fails, the client must be told that the write may have been applied.
    /// </summary>
    public bool HasUnknownAttempt { get; private set; }

    /// <summary>Whether the home shard has been asked to commit. Until then, the write has no revision.</summary>
    public bool HasAskedHome { get; private set; }

    /// <summary>Whether the write only deletes a range, without a condition, and returns nothing but the number of keys.</summary>
    public bool IsPlainDelete => _write.Request is { Fence: null, IdempotencyKey.IsEmpty: true }
        && _write.Etcd is { Compare: [], Success: [{ RequestDeleteRange.PrevKv: false }] };

    /// <summary>
    /// Builds the client's answer for a step that failed before the home shard was asked to commit. The write cannot have taken effect at
    /// that point. An "outcome unknown" error is therefore replaced with a deadline error, which tells the client that nothing was applied.
    /// </summary>
    public static KvResponse AsNotApplied(KvResponse failure)
    {
        if (failure.Error != ErrorCode.OutcomeUnknown) return failure;
        string detail = $"shard {failure.Group.Value} had not answered when the deadline passed; nothing was applied";
        return failure with { Error = ErrorCode.Deadline, Detail = detail };
    }

    /// <summary>
    /// Tells the participants that a transaction has committed, and returns whether all of them confirmed it. The home shard stores the
    /// commit decision so that <see cref="TxnResolver"/> can resend it. Once all participants have confirmed, this method asks the home
    /// shard to delete the stored decision.
    /// </summary>
    public static async Pending<bool> CommitAsync(PlanCalls calls, KeptDecision kept, ulong homeHash)
    {
        var commits = kept.Parts.Select(participant => new Resolution(ResolutionKind.Commit, kept.Id, participant, kept.Decision));
        bool isConfirmed = await ResolveAsync(calls, commits);
#if MUTANTS
        isConfirmed |= Mutants.On(Mutant.DecisionForgottenEarly);
#endif
        if (isConfirmed) calls.Host.Confirmed.Add(kept.Id, homeHash);
        return isConfirmed;
    }

    public async Pending<KvResponse> RunAsync()
    {
        _uses = _write.Footprint.Uses.ToArray();
        _id = coordinator.NewId(calls.Watermarks.Position.Newest);
        Pending<bool> finished = new();
        try
        {
            if (Divide(calls.Map).Participants.Length > 0)
            {
                bool hasTurn = await coordinator.Queues.AwaitTurnAsync(ContendedUses(), calls.DeadlineMicros, finished);
                if (!hasTurn || calls.MustStop) return new Conflict(ConflictKind.Locked).ToResponse(calls.Host.Router.NodeName, default);
            }

            return await RunAttemptsAsync();
        }
        finally
        {
            // The next transaction on these keys starts only after the participants have released their locks.
            if (_resolving is { IsCompleted: false }) _resolving.OnCompleted(() => finished.Complete(true));
            else finished.Complete(true);
        }
    }

    private static async Pending<bool> ResolveAsync(PlanCalls calls, IEnumerable<Resolution> resolutions)
    {
        KvResponse[] answers = await Pending.WhenAll(resolutions.Select(calls.Send));
        return Array.TrueForAll(answers, static answer => answer.Error is null);
    }

    /// <summary>
    /// Ranks a participant's refusal to prepare. If several refuse, the plan handles the refusal with the lowest rank. Errors for the
    /// client come first. Next come refusals that the next attempt must adapt to, such as a shard split. Lock conflicts come last, because
    /// they only require waiting.
    /// </summary>
    private static int RankOf(KvResponse refusal) => refusal switch
    {
        { Conflict.Kind: ConflictKind.Locked } => 2,
        { Conflict: not null } or { IsMisrouted: true } => 1,
        _ => 0,
    };

    /// <summary>
    /// Transactions that compare a prefix and write below it all conflict, even if they write different keys. So they queue as writers of
    /// the prefix.
    /// </summary>
    private UsedRange[] ContendedUses() => _write.Txn is not { ComparesPrefix: true } ? _uses : Array.ConvertAll(_uses, used =>
        !used.Keys.IsOneKey && Array.Exists(_uses, one => (one.Use & KeyUse.Write) != 0 && used.Keys.Contains(one.Keys.Start.Span))
            ? used with { Use = KeyUse.Write }
            : used);

    private async Pending<KvResponse> RunAttemptsAsync()
    {
        ulong reachedRevision = 0;
        bool isAdmitted = IsExpiry;
        while (true)
        {
            _tickets = await coordinator.Tickets.GetAsync(calls, _uses, NeedsFreshTickets, _write.Request.User);
            Division division = Divide(calls.Map);
            if (_write.Etcd is not null && !division.HomeHasAllKeys) new TxnReader(calls, encoded).ThrowIfBeforeSequence(_write.Etcd);
            if (!isAdmitted && division.Participants.Length > 0)
            {
                // Only the first two-phase commit waits for the window. A retry belongs to work that has begun.
                if (await AdmitAsync(division) is { } refusal) return refusal;
                isAdmitted = true;
            }

            long startedAt = calls.Host.Now;
            KvResponse answer = await AttemptAsync(division);
            coordinator.OnRevisionSeen(answer.Revision);
            if (answer.Error is null) return division.HomeHasAllKeys ? answer : await ReadResultsAsync(answer);

            if (answer.Error == ErrorCode.BadRevision && !division.HomeHasAllKeys && ReadsRevisionIn(reachedRevision, answer.Revision))
            {
                // The transaction reads at an explicit revision, which a shard rejected as being in the future. However, the revision in
                // the error response shows that the cluster has already reached the requested one, so a retry can succeed.
                reachedRevision = answer.Revision;
                if (!await AwaitResolvedAsync()) return AsNotApplied(answer with { Error = ErrorCode.OutcomeUnknown });
            }
            else
            {
                bool isUnknownWithKey = answer.Error == ErrorCode.OutcomeUnknown && !_write.Request.IdempotencyKey.IsEmpty;
                HasUnknownAttempt |= isUnknownWithKey;
                bool isRetryable = answer.Conflict is not null || answer.IsMisrouted || isUnknownWithKey;
                if (!isRetryable || answer.Conflict?.Kind == ConflictKind.NoSequencer) return answer;
                AdjustNextAttempt(answer, attemptMicros: calls.Host.Now - startedAt);
                if (!await calls.BackOffAsync() || !await AwaitResolvedAsync()) return answer.OutOfTime();
            }

            _id = _id with { Retries = _id.Retries + 1 };
        }
    }

    /// <summary>Waits until the two-phase commit may start, and returns an error for the client if it may not.</summary>
    /// <remarks>
    /// A Finish that gets no answer leaves the participants' keys locked until the home shard is back. If a step for that shard has timed
    /// out, the shard must therefore first answer a request that changes nothing: it is asked to forget a decision that it cannot have.
    /// </remarks>
    private async Pending<KvResponse?> AdmitAsync(Division division)
    {
        AdmissionWindow window = calls.Host.Window;
        long enteredAt = calls.Host.Now;
        if (await window.EnterAsync([division.Home, .. division.Participants], calls.Client) is { } refusal) return refusal;

        // Waiting for the window earns no seniority, or all waiting transactions would outrank the revoke of a lease that has just expired.
        if (calls.Host.Now > enteredAt) _id = _id with { Number = coordinator.NewId(calls.Watermarks.Position.Newest).Number };
        if (!window.HasTimedOut(division.Home.Id)) return null;
        KvResponse answer = await calls.Send(new Resolution(ResolutionKind.Forget, _id, division.Home.Range.Start));
        return answer.Error is null ? null : AsNotApplied(answer);
    }

    private void AdjustNextAttempt(KvResponse failure, long attemptMicros)
    {
        NeedsFreshTickets = failure.Conflict?.Kind == ConflictKind.NoTicket;
        Spread |= failure.Conflict?.Spread ?? 0;
        if (failure.Conflict is not { Kind: ConflictKind.Aborted, Holder: var floor }) return;

        // A participant timed out waiting for the commit decision, so the home shard aborted the attempt and now refuses all transaction
        // ids up to `floor`. An id starts with the highest revision seen, so raising that revision gives the retry an acceptable id. The
        // retry also asks the participants to wait longer, because it will probably be just as slow.
        coordinator.OnRevisionSeen(floor.Number + 1);
        _id = coordinator.NewId(calls.Watermarks.Position.Newest);
        _abortedAfterMicros = attemptMicros;
    }

    /// <summary>
    /// Waits until the participants have answered the last attempt's abort, because a retry would conflict with that attempt's locks.
    /// Returns false if the plan must stop instead of retrying.
    /// </summary>
    private async Pending<bool> AwaitResolvedAsync()
    {
        if (_resolving is not { IsCompleted: false }) return !calls.MustStop;
        Pending<bool> isResolved = calls.Host.TimeoutAt(calls.DeadlineMicros);
        _resolving.OnCompleted(() => isResolved.Complete(true));
        return await isResolved && !calls.MustStop;
    }

    private bool ReadsRevisionIn(ulong after, ulong last) => _write.Etcd is not null && EtcdTxn.Operations(_write.Etcd)
        .Exists(operation => operation.RequestRange is { } range && range.Revision > (long)after && range.Revision <= (long)last);

    /// <summary>Chooses the home shard and the participants. Each attempt chooses again, because a shard may have split.</summary>
    private Division Divide(ShardMap map)
    {
        bool isTxn = _write.Etcd is not null || _write.Txn is not null;
        ShardDescription[] touched = isTxn ? EtcdParts.ShardsOf(_uses.Select(static used => used.Keys), map) : [];
        bool homeHasAllKeys = touched.Length <= 1;
        ShardDescription[] locked = !homeHasAllKeys && _write.Etcd is { } txn ? EtcdParts.ShardsOf(EtcdParts.KeysToLock(txn), map) : touched;
        ShardDescription home = ChooseHome(map, locked);

        IEnumerable<ShardDescription> involved = locked;
        if (Spread != 0) involved = involved.Concat(map.Shards.Where(shard => LeaseSpread.Touches(Spread, shard.Range)));
        if (_write.Request.Fence is { } fence) involved = involved.Append(map.ByKey(fence.Key.Span));
        ShardDescription[] participants = [.. involved.Where(shard => shard.Id != home.Id).DistinctBy(static shard => shard.Id)];
        return new Division(home, participants, homeHasAllKeys);
    }

    /// <summary>
    /// Chooses the home shard, which decides whether the write commits. For an etcd transaction, the method prefers a shard that the
    /// transaction writes to. Any other request keeps the shard that it was routed to, because the decision may need data stored there: the
    /// lease to revoke, for example, or the result saved under the request's idempotency key.
    /// </summary>
    private ShardDescription ChooseHome(ShardMap map, ShardDescription[] locked)
    {
        if (_write.Etcd is null) return map.ByHash(hash);
        foreach (UsedRange used in _uses)
            if ((used.Use & KeyUse.Write) != 0 && used.Keys.Hash is { } written) return map.ByHash(written);
        return locked[(int)(_id.Counter % (ulong)locked.Length)];
    }

    private async Pending<KvResponse> AttemptAsync(Division division)
    {
        _hasAttemptFailed = false;
        _extraTimeoutMillis = (uint)(ExtraTimeoutMicros(division) / 1_000);
        KvResponse[] votes = await CollectVotesAsync(division);
        _lockedShard = _id.Retries > 0 ? Array.Find(votes, IsLockedByOlder)?.Group.Value : null;
        KvResponse? refusal = votes.Where(static vote => vote.Error is not null).MinBy(RankOf);
        HasAskedHome |= refusal is null;
        KvResponse answer = refusal is null ? await SendAsync(division, FinishFor(division, votes), division.Home) : AsNotApplied(refusal);
        if (votes.Length > 0) StartResolving(division, votes, answer);
        return answer;
    }

    /// <summary>
    /// Asks the participants to prepare, and returns their votes in order. A transaction that keeps meeting a lock asks that lock's shard
    /// first. Each retry would otherwise cost every other participant a Prepare and an abort, and slow down the lock's holder.
    /// </summary>
    /// <remarks>If the first shard refuses, its refusal also stands for the participants that were not asked.</remarks>
    private async Pending<KvResponse[]> CollectVotesAsync(Division division)
    {
        ShardDescription[] shards = division.Participants;
        if (_lockedShard is not { } id || shards.FirstOrDefault(shard => shard.Id == id) is not { } locked)
            return await Pending.WhenAll(shards.Select(Prepare));

        KvResponse first = await Prepare(locked);
        if (first.Error is not null) return [.. shards.Select(_ => first)];
        KvResponse[] others = await Pending.WhenAll(shards.Where(shard => shard.Id != id).Select(Prepare));
        int position = Array.IndexOf(shards, locked);
        return [.. others[..position], first, .. others[position..]];

        Pending<KvResponse> Prepare(ShardDescription shard) => SendAsync(division, PartFor(division, shard).As(KvOperation.Prepare), shard);
    }

    private bool IsLockedByOlder(KvResponse vote) =>
        vote.Conflict is { Kind: ConflictKind.Locked, Holder: var holder } && !_id.IsOlderThan(holder);

    /// <summary>
    /// Returns how much longer than usual the participants should wait for this attempt before they abort it. It needs more time if steps
    /// are slow in general, for example on slow disks, if one of its shards is busy, or if an earlier attempt was too slow.
    /// </summary>
    private long ExtraTimeoutMicros(Division division)
    {
        AdmissionWindow window = calls.Host.Window;
        long expectedMicros = Math.Max(window.StepMicros, _abortedAfterMicros);
        foreach (ShardDescription shard in division.Participants.Append(division.Home))
            expectedMicros = Math.Max(expectedMicros, window.Busy.MicrosOf(calls.Host.Now, shard.Id));
        return Math.Clamp(calls.DeadlineMicros - calls.Host.Now, 0, 2 * expectedMicros);
    }

    /// <summary>
    /// Starts sending a commit or an abort to every participant that may have prepared. If the home shard's decision is unknown, nothing is
    /// sent. The participants then time out and ask the home shard for the decision.
    /// </summary>
    private void StartResolving(Division division, KvResponse[] votes, KvResponse outcome)
    {
        var mayHavePrepared = division.Participants.Where((_, i) => votes[i].Error is null || votes[i].Error == ErrorCode.OutcomeUnknown);
        List<ulong> participants = [.. mayHavePrepared.Select(static shard => shard.Range.Start)];
        bool isInDoubt = outcome.Error == ErrorCode.OutcomeUnknown;
#if MUTANTS
        isInDoubt &= !Mutants.On(Mutant.AbortInDoubt);
#endif
        PlanCalls background = calls.Host.BackgroundCalls();
        if (outcome.Decision is { } decision)
            _resolving = CommitAsync(background, new KeptDecision(_id, decision, participants), division.Home.Range.Start);
        else if (!isInDoubt)
            _resolving = ResolveAsync(background, participants.Select(shard => new Resolution(ResolutionKind.Abort, _id, shard)));
    }

    /// <summary>
    /// Sends one step of the two-phase commit to a shard. If a younger transaction holds a lock that the step needs, the method waits and
    /// resends the step. If an older transaction holds the lock, the method returns the conflict at once. This rule (wait-die) prevents
    /// deadlocks.
    /// </summary>
    private async Pending<KvResponse> SendAsync(Division division, KvRequest step, ShardDescription shard)
    {
        while (true)
        {
            // A write without participants is one entry in one shard. Like a plain put, it takes no place in the window.
            Pending<KvResponse> sent = calls.Send(step, shard);
            KvResponse answer = await (division.Participants.Length > 0 ? calls.Host.Window.Track(shard.Id, sent) : sent);
            bool mayWait = answer.Conflict is { Kind: ConflictKind.Locked, Holder: var holder } && _id.IsOlderThan(holder);
            _hasAttemptFailed |= answer.Error is not null && !mayWait;
            if (!mayWait || _hasAttemptFailed || !await calls.BackOffAsync()) return answer;
        }
    }

    private TxnPart PartFor(Division division, ShardDescription shard)
    {
        bool isWhole = division.HomeHasAllKeys && shard.Id == division.Home.Id;
        KvRequest whole = _write.Request;
        byte[] request = isWhole ? encoded : (RequestFor(division, shard) with { Fence = whole.Fence, User = whole.User }).Encode();
        return new TxnPart(_id, shard.Epoch.Version, request)
        {
            Home = division.Home.Range.Contains(hash) ? hash : division.Home.Range.Start,
            IsWhole = isWhole,
            PatienceMillis = _extraTimeoutMillis,
            Tickets = _tickets,
        };
    }

    /// <summary>
    /// Returns the part of the request that one shard runs. A shard that takes part only to check the request's fencing token gets an empty
    /// transaction.
    /// </summary>
    private KvRequest RequestFor(Division division, ShardDescription shard)
    {
        if (_write.LeaseBatch is not null) return _write.LeaseBatch.PartOf(shard.Range).ToRequest();
        if (division.HomeHasAllKeys)
            return _write.Request.Operation is KvOperation.Revoke or KvOperation.Grant ? _write.Request : s_emptyTxn;
        byte[] part = _write.Etcd is not null ? EtcdParts.PartOf(_write.Etcd, shard.Range) : TxnReader.PartOf(_write.Txn!, shard.Range);
        return new KvRequest(_write.Request.Operation, default, part);
    }

    private KvRequest FinishFor(Division division, KvResponse[] votes)
    {
        TxnPart part = PartFor(division, division.Home) with
        {
            Votes = [.. votes.Select(static vote => vote.Value)],
            IsExpiry = IsExpiry,
            Fingerprint = _write.Request.IdempotencyKey.IsEmpty ? 0 : KvRequest.FingerprintOf(encoded),
        };
        return part.As(KvOperation.Finish) with
        {
            IdempotencyKey = _write.Request.IdempotencyKey,
            IdempotencyWindowMillis = _write.Request.IdempotencyWindowMillis,
            Fence = _write.Request.Fence,
        };
    }

    /// <summary>
    /// Reads the values that a committed transaction returns to its client, because the shards do not return them during the two-phase
    /// commit. A failure of this read is reported as an unknown outcome, since any other error would tell the client that nothing was
    /// applied.
    /// </summary>
    private async Pending<KvResponse> ReadResultsAsync(KvResponse decided)
    {
        calls.HasCommitted = true;
        TxnReader reader = new(calls, encoded);
        KvResponse read;
        try
        {
            read = _write.Txn is not null
                ? await reader.WithValuesAsync(_write.Txn, decided, decided.Revision - 1)
                : await reader.ReadResultsAsync(_write.Etcd!, decided.Decision!.Path, decided.Decision.Revision - 1);
        }
        catch (PlanFailedException failed)
        {
            read = failed.Answer;
        }

        return read.Merge is null ? AnswerWith(read) : decided with { Items = read.Items, Merge = () => AnswerWith(read.Merged()) };

        KvResponse AnswerWith(KvResponse results)
        {
            if (results.Error is null)
                return decided with { Revision = results.Revision, Value = results.Value, Items = results.Items, Decision = null };

            ErrorCode error = results.Conflict?.Kind == ConflictKind.Compacted ? ErrorCode.RevisionCompacted : results.Error;
            string cause = $"{error.Code}: {results.Detail}";
            string detail = $"it was applied at revision {decided.Revision}, but its answer could not be read: {cause}";
            return KvResponse.Fail(ErrorCode.OutcomeUnknown, detail, decided.Node, decided.Group);
        }
    }

    /// <summary>Names the shards of one attempt: the home shard, which decides, and the participants, which prepare and vote.</summary>
    /// <param name="HomeHasAllKeys">
    /// Whether the home shard runs the whole request. Other shards then take part only to grant or revoke a lease, or to check a fencing
    /// token.
    /// </param>
    private sealed record Division(ShardDescription Home, ShardDescription[] Participants, bool HomeHasAllKeys);
}
