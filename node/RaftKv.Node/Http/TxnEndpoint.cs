using Microsoft.AspNetCore.Http;
using RaftKv.Contracts;
using RaftKv.Kv;
using RaftKv.Node.Coordination;

namespace RaftKv.Node.Http;

/// <summary>POST /v1/txn: compare, then, else on keys of one shard, atomic and in one revision.</summary>
internal sealed class TxnEndpoint(Door door, BodyReader bodies, LiveMap map)
{
    private const int MaxKeysNamed = 20;

    /// <summary>Throws <see cref="ApiException"/> for a transaction that is refused before it is appended anywhere.</summary>
    public async Task HandleAsync(HttpContext http)
    {
        Limits limits = door.Limits;
        var (idempotencyKey, window) = KvParameters.ReadIdempotencyKey(http.Request.Headers, limits);
        long deadline = door.DeadlineOf(http);
        Fence? fence = LeaseText.ReadFence(http.Request.Headers);
        KvTxn txn = Operations.OfTxn(RequestJson.Parse((await bodies.ReadDocumentAsync(http.Request, deadline)).Span, RequestJson.Default.TxnRequestJson), limits);

        // A transaction without writes is a read. It may be repeated at will, so it needs no idempotency key.
        KvOperation operation = txn.HasWrites ? KvOperation.Txn : KvOperation.ReadTxn;
        KvRequest request = new(operation, default, txn.Encode());
        if (txn.HasWrites) request = request with { IdempotencyKey = idempotencyKey, IdempotencyWindowMillis = window, Fence = fence };
        byte[] encoded = request.Encode();
        ReadOnlyMemory<byte> smallest = txn.SmallestKey;
        ulong hash = KeyHash.Of(smallest.Span);
        ILookup<ulong, ReadOnlyMemory<byte>> shards = ShardsOf(txn);
        bool wasUnknown = false;
        if (shards.Count == 1)
        {
            using PendingCall call = door.Begin(encoded, operation, hash, deadline, http.AnswerShare());
            KvResponse answer = await call.Completion;
            wasUnknown = answer.Error == ErrorCode.OutcomeUnknown && call.IsRepeatable;
            // The call follows its smallest key through a split. But the split may have parted the keys.
            if (answer.Error == ErrorCode.WrongShard || wasUnknown) shards = ShardsOf(txn);
            if (shards.Count == 1)
            {
                await AnswerAsync(http, txn, answer, hash);
                return;
            }
        }

        // A transaction whose keys are in several shards cannot be applied. But it may have been applied earlier, while one shard still held
        // them all: its idempotency key tells.
        KvRequest recall = KvRequest.RecallOf(encoded, smallest);
        if (recall.IdempotencyKey.IsEmpty) throw new ApiException(ErrorCode.SpansShards, Describe(shards));
        using PendingCall recalled = door.Begin(recall.Encode(), recall.Operation, hash, deadline, http.AnswerShare());
        KvResponse first = await recalled.Completion;
        if (first.Error is null && !first.IsReplay) throw new ApiException(ErrorCode.SpansShards, Describe(shards)); // It was never applied.
        await AnswerAsync(http, txn, wasUnknown ? first.AfterUnknown() : first, hash);
    }

    private ILookup<ulong, ReadOnlyMemory<byte>> ShardsOf(KvTxn txn)
    {
        ShardMap now = map.Current;
        return txn.Keys.ToLookup(key => now.ByKey(key.Span).Id);
    }

    private static string Describe(ILookup<ulong, ReadOnlyMemory<byte>> shards)
    {
        string[] keys = [.. shards.SelectMany(shard => shard.Select(key => ApiResponse.Show(key.Span)).Distinct().Select(key => $"{key} in shard {shard.Key}"))];
        string more = keys.Length > MaxKeysNamed ? $" and {keys.Length - MaxKeysNamed} more" : "";
        return $"the keys are in {shards.Count} shards: {string.Join(", ", keys.Take(MaxKeysNamed))}{more}; keys with the same {{tag}} share a shard";
    }

    private async Task AnswerAsync(HttpContext http, KvTxn txn, KvResponse answer, ulong hash)
    {
        ApiResponse.SetPosition(new KestrelHeaders(http), answer, door.NodeName, map, hash);
        if (answer.IsReplay) http.Response.Headers["Idempotency-Replayed"] = "true";
        if (answer.Error is { } error)
        {
            await ApiResponse.WriteProblemAsync(http, error, answer.Detail, answer.Exceeded?.Limit, answer.Exceeded?.Actual);
            return;
        }

        using JsonBody body = new(http, "application/json");
        body.Json.WriteStartObject();
        body.Json.WriteBoolean("succeeded", answer.Succeeded);
        body.Json.WriteNumber("revision", answer.Revision);
        body.Json.WriteStartArray("results");
        for (int i = 0; i < answer.Items.Length; i++)
        {
            body.Step((answer.Succeeded ? txn.Then : txn.Else)[i], answer.Items[i], i, answer.Revision);
            await body.YieldAsync();
        }

        body.Json.WriteEndArray();
        body.Json.WriteEndObject();
        await body.FlushAsync();
    }
}
