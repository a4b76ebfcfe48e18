using Google.Protobuf;
using RaftKv.Contracts;
using RaftKv.Contracts.Etcd;
using RaftKv.Kv;
using RaftKv.MultiRaft;
using RaftKv.Node.Calls;
using RaftKv.Node.Cluster;

namespace RaftKv.Node.Services;

/// <summary>
/// Runs the transactions of the HTTP API and of etcd's API. It checks the caller's permissions, charges the user's rate limits for the keys
/// of ranges, and dispatches the request. Every method throws <see cref="ApiException"/>.
/// </summary>
internal sealed class Transactions(RequestDispatcher dispatcher, Access access, ShardResolver shards, ControllerClient controller)
{
    /// <summary>The most keys that an error message lists.</summary>
    private const int MaxKeysNamed = 20;

    /// <summary>
    /// The limit on a transaction's cross-shard ranges times the number of shards. In a two-phase commit, every shard sends a vote, its
    /// partial result, for each such range. All votes must fit into one log entry of the home shard, which decides the transaction.
    /// </summary>
    private const int MaxRangeVotes = 65_536;

    /// <summary>Runs a transaction of the HTTP API. A shard's refusal is returned, not thrown.</summary>
    /// <param name="windowMillis">How long retries with the idempotency key are to be recognized, or 0 if the client does not say.</param>
    /// <param name="fence">A lock that must still be held for the writes to take effect, or null.</param>
    public async Task<KvResponse> RunAsync(Caller caller, KvTxn txn, byte[] idempotencyKey, uint windowMillis, Fence? fence)
    {
        ulong user = access.Check(caller, AccessAction.Use, Footprint.Of(txn) with { Fence = fence }, idempotencyKey.Length > 0);
        if (txn.ComparesPrefix)
        {
            if (!await controller.HasVersionAsync(Feature.PrefixComparisons.Version, caller.RemainingMillis / 2))
                throw ApiException.TooEarly(controller.State, "the comparison of a prefix");
            var prefixes = txn.Compare.Where(static one => one.IsOfPrefix).DistinctBy(static one => ByteString.CopyFrom(one.Key.Span));
            if (PaysForReads(caller) && CrossShardRefusalOf(txn) is null)
                await ChargeComparedKeysAsync(caller, prefixes.Select(static compare => compare.Keys));
        }

        // A transaction without writes is a read. It may be repeated at will, so it needs no idempotency key.
        KvRequest request = new(txn.HasWrites ? KvOperation.Txn : KvOperation.ReadTxn, default, txn.Encode());
        if (txn.HasWrites)
            request = request with { IdempotencyKey = idempotencyKey, IdempotencyWindowMillis = windowMillis, Fence = fence, User = user };
        byte[] encoded = request.Encode();
        ulong hash = KeyHash.Of(txn.SmallestKey.Span);
        bool wasUnknown = false;
        ApiException? crossShardRefusal = CrossShardRefusalOf(txn);
        if (crossShardRefusal is null)
        {
            PendingCall call = dispatcher.Begin(caller, encoded, request.Operation, hash);
            KvResponse answer = await call.Completion;

            // If the sequencer has given a read its revision, any replica that has caught up may serve it. Its answer therefore names no
            // position in the log.
            if (call.HasReadRevision)
                answer = answer with { Index = default, Items = [.. answer.Items.Select(static item => item with { Index = default })] };

            // A write with an unknown outcome can be looked up below, if it has an idempotency key.
            wasUnknown = answer.Error == ErrorCode.OutcomeUnknown && call.IsRepeatable;
            // The call follows its smallest key through a split, but that split may have put the keys into different shards.
            if (answer.Error == ErrorCode.WrongShard || answer.Error == ErrorCode.SpansShards || wasUnknown)
                crossShardRefusal = CrossShardRefusalOf(txn);
            if (crossShardRefusal is null)
                return answer;
        }

        // The keys span shards, so the transaction cannot be applied now. But it may have been applied while one shard still held all its
        // keys. A recall asks the shard for the result that is stored under the idempotency key.
        KvRequest recall = KvRequest.RecallOf(encoded, txn.SmallestKey);
        if (recall.IdempotencyKey.IsEmpty)
            throw crossShardRefusal;
        KvResponse recalled = await dispatcher.Begin(caller, recall.Encode(), recall.Operation, hash).Completion;
        if (recalled.Error is null && !recalled.IsReplay)
            throw crossShardRefusal;
        return wasUnknown ? recalled.AfterUnknown() : recalled;
    }

    /// <summary>Runs a transaction of etcd's API. The header of the answer has only the revision.</summary>
    /// <param name="isResolved">Whether the caller has already checked that the keys are in one shard, or may span shards.</param>
    public async Task<TxnResponse> RunAsync(Caller caller, TxnRequest txn, Fence? fence = null, bool isResolved = false)
    {
        Footprint keys = Footprint.Of(txn) with { Fence = fence };
        ulong user = access.Check(caller, IsResignation(txn) ? AccessAction.Release : AccessAction.Use, keys);
        if (EtcdTxn.IsLong(txn))
            await AdmitLongAsync(caller, keys);
        if (PaysForReads(caller) && keys.HasRanges)
            await ChargeComparedKeysAsync(caller, EtcdTxn.Compares(txn).Select(static one => EtcdRange.Of(one.Key, one.RangeEnd)));

        // A transaction that amounts to a conditional put is first tried as a plain put.
        if (fence is null && EtcdTxn.AsConditionalPut(txn) is { } put)
        {
            TxnResponse? written = await TryPutAsync(caller, put with { User = user });
            if (written is not null)
                return written;
        }

        KvRequest request = EtcdTxn.HasWrites(txn)
            ? new(KvOperation.EtcdTxn, default, txn.ToByteArray()) { Fence = fence, User = user }
            : new(KvOperation.EtcdRead, default, txn.ToByteArray(), Consistency: RangeReader.ConsistencyOf(EtcdTxn.IsSerializable(txn)));
        KvResponse answer = await AskAsync(caller, request, keys, isResolved);
        TxnResponse response = await LargeWork.RunAsync(answer.Value.Length, answer.Value, static bytes =>
            TxnResponse.Parser.ParseFrom(bytes.Span)
        );
        response.Header = HeaderOf(answer);
        if (caller.Identity.Usage is { } usage)
            ChargeFurtherKeys(usage, txn, response);
        return response;
    }

    /// <summary>Deletes a range of keys as one transaction. If that is not possible, the error says how to delete in batches.</summary>
    public async Task<TxnResponse> DeleteRangeAsync(Caller caller, DeleteRangeRequest range, Fence? fence)
    {
        try
        {
            return await RunAsync(caller, EtcdTxn.Of(new RequestOp { RequestDeleteRange = range }), fence);
        }
        catch (ApiException refusal) when (refusal.Error == ErrorCode.BatchTooLarge || refusal.Error == ErrorCode.SpansShards)
        {
            const string Advice = "To delete any number of keys in batches, run 'shardctl del --prefix PREFIX' with a non-empty prefix";
            throw new ApiException(refusal.Error, $"{refusal.Message.TrimEnd('.')}. {Advice}", refusal.Limit, refusal.Actual);
        }
    }

    /// <summary>Whether the caller's user has a rate limit on reads.</summary>
    private static bool PaysForReads(Caller caller) => caller.Identity.Usage is { Limits.Reads: > 0 };

    private static ResponseHeader HeaderOf(KvResponse answer) => new() { Revision = (long)answer.Revision };

    /// <summary>
    /// Whether the transaction gives up a place in a lock or an election, judged by having the shape and the size of
    /// <see cref="LockQueue.Leave"/>. The rate limits charge it as a release, and not as an ordinary write.
    /// </summary>
    private static bool IsResignation(TxnRequest txn) =>
        txn
            is {
                Compare: [{ Target: Compare.Types.CompareTarget.Create, CreateRevision: > 0, RangeEnd.IsEmpty: true }],
                Success: [{ RequestDeleteRange: { PrevKv: false, RangeEnd.IsEmpty: true } }],
                Failure: [],
            }
        && txn.CalculateSize() <= 3 * Limits.Default.MaxKeyBytes;

    /// <summary>
    /// Dispatches an etcd transaction. Unless <paramref name="isResolved"/> is set, it first checks that the keys do not span shards where
    /// that is not allowed, and checks again if the request turns out to be misrouted.
    /// </summary>
    private async Task<KvResponse> AskAsync(Caller caller, KvRequest request, Footprint keys, bool isResolved)
    {
        try
        {
            return isResolved
                ? await dispatcher.AskAsync(caller, request, ShardResolver.FirstHashOf(keys.Ranges()))
                : await dispatcher.AskAsync(caller, request, shards.HashOf(keys.Ranges()), onMisrouted: () => shards.HashOf(keys.Ranges()));
        }
        catch (ApiException refusal) when (refusal.Error == ErrorCode.BatchTooLarge && keys.HasRanges)
        {
            // The refusal does not say how many keys were scanned, so it costs the most that may have been.
            caller.Identity.Usage?.OnServed(bytes: 0, new EntryLimit(controller.State.EntryBytes, 0).Scale(EtcdTxn.MaxKeysOfRanges));
            throw;
        }
    }

    /// <summary>
    /// Throws if a transaction with very many operations cannot run: before the upgrade, or with too many cross-shard ranges.
    /// </summary>
    private async Task AdmitLongAsync(Caller caller, Footprint keys)
    {
        if (!await controller.HasVersionAsync(Feature.EntryLimit.Version, caller.RemainingMillis / 2))
            throw ApiException.TooEarly(controller.State, $"a --max-txn-ops above {EtcdTxn.MaxOperations}");

        int ranges = keys.Ranges().Count(static range => range.Hash is null);
        int count = shards.Map.Shards.Length;
        if (ranges <= MaxRangeVotes / count)
            return;
        throw new ApiException(
            ErrorCode.BatchTooLarge,
            $"{ranges} ranges span all {count} shards, and the limit is {MaxRangeVotes / count}"
        );
    }

    /// <summary>
    /// Charges the user's read limit for the keys in the compared ranges. A shard does not report how many keys it has compared, so this
    /// runs a count of each range as a read of that user. The count comes first, because the transaction may delete the keys. Counting
    /// stops at the most keys that a shard would compare.
    /// </summary>
    private async Task ChargeComparedKeysAsync(Caller caller, IEnumerable<EtcdRange> compared)
    {
        long left = EtcdTxn.MaxKeysOfRanges;
        foreach (var (start, end) in compared)
        {
            // A comparison without an end is on a single key.
            if (end is not { } last)
                continue;
            ByteString key = ByteString.CopyFrom(start.Span);
            ByteString rangeEnd = ByteString.CopyFrom(last.IsEmpty ? [0] : last.Span); // In etcd's API, \0 means an open end.
            RangeRequest count = new()
            {
                Key = key,
                RangeEnd = rangeEnd,
                CountOnly = true,
                Serializable = true,
            };
            using RangeReader reader = new(dispatcher, shards, count, caller);
            left -= await reader.CountUpToAsync(left);
        }
    }

    /// <summary>
    /// Charges the user for the keys that a transaction's ranges have scanned or deleted. The first key of each was charged beforehand.
    /// </summary>
    private static void ChargeFurtherKeys(Usage usage, TxnRequest txn, TxnResponse response)
    {
        foreach (var (asked, answer) in (response.Succeeded ? txn.Success : txn.Failure).Zip(response.Responses))
        {
            if (answer.ResponseTxn is { } nested)
                ChargeFurtherKeys(usage, asked.RequestTxn, nested);
            if (answer.ResponseDeleteRange is { Deleted: > 1 } delete)
                usage.OnDeleted(delete.Deleted - 1);

            // A range is charged for all of its keys, because the shard scans them even if the request has a limit. The exception is a
            // request for the few oldest or youngest keys, as in the queue of a lock, which an index serves.
            if (answer.ResponseRange is not { } range)
                continue;
            long scannedKeys = EtcdRows.IsByAge(asked.RequestRange) ? range.Kvs.Count : range.Count;
            usage.OnServed(bytes: 0, Math.Max(0, scannedKeys - 1));
        }
    }

    /// <summary>
    /// Runs a transaction as the conditional put that it amounts to. Returns null if the put was rejected. The caller then runs the full
    /// transaction to find out why.
    /// </summary>
    private async ValueTask<TxnResponse?> TryPutAsync(Caller caller, KvRequest put)
    {
        PendingCall call = dispatcher.Begin(caller, put.Encode(), put.Operation, KeyHash.Of(put.Key.Span));
        KvResponse answer = await call.Completion;

        // The put's condition or its lease was rejected. Only the full transaction can tell the result, because it does not need the lease
        // if its comparison fails.
        if (answer.Error is { Outcome: ErrorOutcome.NotApplied, Retryable: false } || answer.Error == ErrorCode.TooManyLeases)
            return null;
        dispatcher.Finish(caller, call, answer);
        return new TxnResponse
        {
            Header = HeaderOf(answer),
            Succeeded = true,
            Responses =
            {
                new ResponseOp { ResponsePut = new PutResponse { Header = new ResponseHeader { Revision = (long)answer.Revision } } },
            },
        };
    }

    /// <summary>Returns the error for a transaction whose keys span shards where that is not allowed, or else null.</summary>
    private ApiException? CrossShardRefusalOf(KvTxn txn) =>
        shards.RefusalOf(Footprint.Of(txn).Ranges().Select(static keys => keys.Hash), map =>
        {
            if (txn.Compare.FirstOrDefault(static compare => compare.Keys.Hash is null) is { IsOfPrefix: true, Key: var prefix })
                return $"the keys of the prefix {ApiException.Show(prefix.Span)} may be in any shard; "
                    + $"keys with the same {{tag}} share a shard";
            ILookup<ulong, string> byShard = txn.Keys.ToLookup(key => map.ByKey(key.Span).Id, key => ApiException.Show(key.Span));
            string[] keys = [.. byShard.SelectMany(shard => shard.Distinct().Select(key => $"{key} in shard {shard.Key}"))];
            string named =
                string.Join(", ", keys.Take(MaxKeysNamed)) + (keys.Length > MaxKeysNamed ? $" and {keys.Length - MaxKeysNamed} more" : "");
            return $"the keys are in {byShard.Count} shards: {named}; keys with the same {{tag}} share a shard";
        });
}
