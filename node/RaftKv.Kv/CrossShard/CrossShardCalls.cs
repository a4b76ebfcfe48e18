using RaftKv.Contracts;
using RaftKv.MultiRaft;

namespace RaftKv.Kv;

/// <summary>
/// In a cluster with one sequence, takes the calls from the router that need several shards, and answers them as a single shard with all
/// keys would. Its plans make ordinary calls through the router.
/// </summary>
/// <remarks>Runs on the STEP thread. No clock, I/O or randomness of its own.</remarks>
public sealed class CrossShardCalls : ICrossShardCalls
{
    private readonly PlanHost _host;
    private readonly CoordinatorState _shared;
    private readonly TxnResolver _resolver;
    private readonly Dictionary<ulong, ShardStanding> _quiet = [];

    /// <summary>The router stops counting a call whose client has gone, while its plan may wait on.</summary>
    private long _plannedBytes;

    public CrossShardCalls(Router router, GroupWorker worker, Limits limits)
    {
        _host = new PlanHost(router, worker, limits);
        _shared = new CoordinatorState(_host);
        _resolver = new TxnResolver(_host, _shared);
        router.Sequence.CrossShard = this;
    }

    /// <inheritdoc cref="TxnResolver.Stuck"/>
    public IReadOnlyList<StuckTxn> Stuck => _resolver.Stuck;

    /// <summary>Ticks must come.</summary>
    public bool HasCalls => _resolver.HasWork;

    public void OnWoken(long now) => _host.OnWoken(now);

    public void OnTick(long now)
    {
        _host.Now = now;
        if (_host.Router.Map.IsAdopted) _resolver.OnTick(now);
    }

    bool ICrossShardCalls.TryTake(long now, KvCall call, Conflict? conflict)
    {
        bool isPlain = call.Operation is KvOperation.Put or KvOperation.Delete or KvOperation.Get && !KvRequest.HasLeaseOrFence(call.Request);
        if (isPlain || (conflict is null && !Spans(KvRequest.Decode(call.Request), _host.Router.Map.Current))) return false;
        _host.Now = now;
        call.Become(CallState.CrossShard);
        (long limit, long wanted) = (_host.Router.Options.MaxCallBytes, _plannedBytes + BytesOf(call));
        if (wanted <= limit) _ = RunAsync(call, conflict);
        else call.TryComplete(KvResponse.Fail(ErrorCode.Overloaded, $"calls over shards of {_plannedBytes} bytes are under way, the limit is {limit}", _host.Router.NodeName).Over(limit, wanted));
        return true;
    }

    /// <summary>The request, its parsed copy, and the plan.</summary>
    private static long BytesOf(KvCall call) => (2L * call.Request.Length) + (2 * Limits.Kibi);

    /// <summary>Whether the end of a lease spans shards, only its home knows.</summary>
    private static bool Spans(in KvRequest request, ShardMap map)
    {
        switch (request.Operation)
        {
            case KvOperation.Compact: return true;
            case KvOperation.EtcdList: return KvListRequest.Decode(request.Value).Range.IsFull;
            case KvOperation.Changes: return ChangesRequest.Decode(request.Value).Hashes.IsFull;
            case KvOperation.ReadLease: return LeaseRequest.Decode(request).WantsKeys;
            case KvOperation.Grant: return LeaseRequest.Decode(request).ChecksAllHomes;
            case KvOperation.Put or KvOperation.Delete or KvOperation.Batch or KvOperation.Txn or KvOperation.EtcdTxn: break;
            case KvOperation.ReadTxn or KvOperation.EtcdRead: break;
            default: return false;
        }

        Footprint footprint = Footprint.Of(request);
        ulong? shard = request.Fence is { } fence ? map.ByKey(fence.Key.Span).Id : null;
        foreach (UsedRange used in footprint.Uses)
        {
            if (used.Keys.Hash is not { } hash || TicketCache.IsForeign(used, map)) return true;

            // The items of a batch that a split has parted are refused one by one.
            if ((shard ??= map.ByHash(hash).Id) != map.ByHash(hash).Id) return request.Operation != KvOperation.Batch || request.Fence is not null;
        }

        return false;
    }

    private async Pending<bool> RunAsync(KvCall call, Conflict? conflict)
    {
        using PlanCalls calls = new(_host, call.DeadlineMicros, call);
        KvRequest request = KvRequest.Decode(call.Request);
        TxnPlan? write = !call.IsWrite || call.Operation is KvOperation.Compact or KvOperation.Grant ? null
            : new(calls, _shared, call.Request, call.Hash) { Spread = conflict?.Spread ?? 0, NeedsTickets = conflict?.Kind == ConflictKind.NoTicket };
        KvResponse answer;
        _plannedBytes += BytesOf(call);
        try
        {
            answer = await (write?.RunAsync() ?? call.Operation switch
            {
                KvOperation.EtcdList => new RangePlan(calls, KvListRequest.Decode(request.Value)).RunAsync(request.Consistency == KvConsistency.Stale),
                KvOperation.Changes => new ChangesPlan(calls, ChangesRequest.Decode(request.Value), _quiet).RunAsync(),
                KvOperation.ReadLease => ReadLeaseAsync(calls, request, call.Hash),
                KvOperation.Grant => new GrantPlan(calls, _shared, request).RunAsync(),
                KvOperation.Compact => CompactAsync(calls, call.Request),
                _ => ReadTxnAsync(calls, call.Request),
            });
        }
        catch (PlanFailedException failed)
        {
            answer = failed.Answer;
        }

        _plannedBytes -= BytesOf(call);
        if (write is { WasUnknown: true }) call.Certainty.OnUnknown();
        call.TryComplete(answer.Items.Length > 0 && request.Operation is KvOperation.Txn or KvOperation.ReadTxn ? Placed(answer, KvTxn.Decode(request.Value)) : answer);
        return true;
    }

    /// <summary>The index of the answer is one of the home's log. A result from another shard names that shard, and no index.</summary>
    private KvResponse Placed(KvResponse answer, KvTxn txn) => answer with
    {
        Items =
        [
            .. answer.Items.Zip(answer.Succeeded ? txn.Then : txn.Else, (item, operation) =>
                _host.Router.Map.Current.ByKey(operation.Key.Span) is var shard && shard.Id == answer.Group.Value
                    ? item
                    : item with { Group = new Raft.GroupId(shard.Id), Epoch = shard.Epoch, Term = default, Index = default }),
        ],
    };

    /// <summary>A compaction may pass the frame while it is read. The client has not named that revision, so a newer one will do.</summary>
    private static async Pending<KvResponse> ReadTxnAsync(PlanCalls calls, byte[] encoded)
    {
        (KvRequest request, TxnReader reader) = (KvRequest.Decode(encoded), new TxnReader(calls, encoded));
        while (true)
        {
            try
            {
                return await (request.Operation == KvOperation.ReadTxn ? reader.ReadAsync(KvTxn.Decode(request.Value)) : reader.ReadAsync(EtcdTxn.Decode(request.Value)));
            }
            catch (PlanFailedException failed) when (failed.Answer.Conflict?.Kind == ConflictKind.Compacted)
            {
                if (!await calls.PauseAsync()) return failed.Answer;
            }
        }
    }

    /// <summary>Attachments have no history. So it shows the keys that stay attached throughout, and perhaps others that were meanwhile.</summary>
    private static async Pending<KvResponse> ReadLeaseAsync(PlanCalls calls, KvRequest request, ulong home)
    {
        while (true)
        {
            KvResponse first = await calls.Send(request, home);
            if (first.Error is not null || LeaseAnswer.Decode(first.Value) is not { Spread: not 0 } lease) return first;
            ShardMap map = calls.Map;
            if (map.ByHash(home) is var shard && (shard.Id, shard.Epoch.Version) != (first.Group.Value, first.Epoch.Version)) continue;
            KvRequest list = request with { Operation = KvOperation.ListAttached };
            Pending<KvResponse>[] asked = [.. map.Shards.Where(other => other.Id != shard.Id && LeaseSpread.Touches(lease.Spread, other.Range)).Select(other => calls.Send(list, other))];
            List<ReadOnlyMemory<byte>> keys = [.. lease.Keys];
            bool hasSplit = false;
            foreach (Pending<KvResponse> pending in asked)
            {
                KvResponse guest = await pending;
                if (guest.Error is null) keys.AddRange(LeaseAnswer.Decode(guest.Value).Keys);
                else if (guest.IsMisrouted && !calls.IsOver) hasSplit = true;
                else if (guest.Error != ErrorCode.LeaseNotFound) return guest;
            }

            if (hasSplit) continue;
            if (ShardRefusal.OfAnswer(keys.Sum(static key => (long)key.Length), calls.Host.Limits) is { Exceeded: { } over } tooLarge)
                return calls.Failure(tooLarge.Error, $"the keys of the lease have {over.Actual} bytes; the limit is {over.Limit}").Answer.Over(over.Limit, over.Actual);
            KvResponse last = await calls.Send((LeaseRequest.Decode(request) with { WantsKeys = false }).As(KvOperation.ReadLease), home);
            return last.Error is not null ? last : last with { Value = (LeaseAnswer.Decode(last.Value) with { Keys = [.. keys.Order(ByteArrayComparer.InOrder)] }).Encode() };
        }
    }

    /// <summary>Each shard compacts by an entry of its own. It has taken effect if some shard had not come so far.</summary>
    private async Pending<KvResponse> CompactAsync(PlanCalls calls, byte[] encoded)
    {
        ulong newest = await calls.NewestRevisionAsync();
        calls.ExpectShared(KvRequest.NumberOf(KvRequest.Decode(encoded)), newest);
        List<KvResponse> answers = [];
        for (ShardMap? asked = null; asked?.Shards.Length != calls.Map.Shards.Length;)
        {
            asked = calls.Map;
            foreach (Pending<KvResponse> shard in asked.Shards.Select(one => new TxnPlan(calls, _shared, encoded, one.Range.Start).RunAsync()).ToArray())
                answers.Add(await shard);
        }

        KvResponse? done = answers.Find(static answer => answer.Error is null);
        if (answers.Find(static answer => answer.Error is { } error && error != ErrorCode.RevisionCompacted) is not { } failed) return done ?? answers[0];
        string detail = $"some shards are compacted; shard {failed.Group.Value} has answered {failed.Error!.Code}: {failed.Detail}";
        return done is null ? failed : KvResponse.Fail(ErrorCode.OutcomeUnknown, detail, failed.Node, failed.Group);
    }
}
