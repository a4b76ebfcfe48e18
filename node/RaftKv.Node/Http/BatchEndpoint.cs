using Microsoft.AspNetCore.Http;
using RaftKv.Contracts;
using RaftKv.Kv;
using RaftKv.Node.Coordination;
using RaftKv.Raft;

namespace RaftKv.Node.Http;

/// <summary>
/// POST /v1/batch: sends puts, gets and deletes to their shards. Each has a result of its own, in the order of the request.
/// </summary>
internal sealed class BatchEndpoint(Door door, BodyReader bodies, LiveMap map)
{
    /// <summary>Throws <see cref="ApiException"/> for a batch that is refused as a whole, before any of it is appended anywhere.</summary>
    public async Task HandleAsync(HttpContext http)
    {
        Limits limits = door.Limits;
        var (idempotencyKey, window) = KvParameters.ReadIdempotencyKey(http.Request.Headers, limits);
        long deadline = door.DeadlineOf(http);
        Fence? fence = LeaseText.ReadFence(http.Request.Headers);
        BatchRequestJson request = RequestJson.Parse((await bodies.ReadDocumentAsync(http.Request, deadline)).Span, RequestJson.Default.BatchRequestJson);
        KvRequest[] items = Operations.OfBatch(request.Operations ?? [], limits);

        KvBatchPlan plan = new(items, idempotencyKey, window, map, limits.MaxBatchBytes, fence);
        List<PendingCall> calls = [];
        try
        {
            for (IReadOnlyList<KvBatchPart> parts = plan.TakeParts(); parts.Count > 0; parts = plan.TakeParts())
            {
                int before = calls.Count;
                foreach (KvBatchPart part in parts)
                    calls.Add(door.Begin(part.Request, part.Operation, part.Hash, deadline, http.AnswerShare()));
                for (int i = 0; i < parts.Count; i++) plan.OnAnswer(parts[i], await calls[before + i].Completion);
            }

            await AnswerAsync(http, items, plan.Results);
        }
        finally
        {
            foreach (PendingCall call in calls) call.Dispose();
        }
    }

    private async Task AnswerAsync(HttpContext http, KvRequest[] items, IReadOnlyList<KvResponse> results)
    {
        using JsonBody body = new(http, "application/json");
        body.Json.WriteStartObject();
        body.Json.WriteStartArray("results");
        for (int i = 0; i < items.Length; i++)
        {
            body.Result(items[i], Placed(items[i], results[i]), i);
            await body.YieldAsync();
        }

        body.Json.WriteEndArray();
        body.Json.WriteEndObject();
        await body.FlushAsync();
    }

    /// <summary>An item that no shard served is shown with the shard that the map names for its key.</summary>
    private KvResponse Placed(in KvRequest item, KvResponse result)
    {
        if (result.Index.Value != 0) return result;
        ShardDescription shard = map.Current.ByKey(item.Key.Span);
        return result with { Group = new GroupId(shard.Id), Epoch = shard.Epoch };
    }
}
