using RaftKv.Contracts;
using RaftKv.Kv;
using RaftKv.Node.Calls;
using RaftKv.Raft;

namespace RaftKv.Node.Services;

/// <summary>Puts, gets and deletes of single keys, alone or in a batch. Hot path.</summary>
internal sealed class Keys(RequestDispatcher dispatcher, Access access, LiveMap map)
{
    /// <summary>The answer may be an error.</summary>
    /// <param name="request">On the key with this hash, or the transaction that stands for its condition. A put's value may be left out.</param>
    public PendingCall Begin(in Caller caller, in KvRequest request, byte[] encoded, ulong hash)
    {
        access.Check(caller, AccessAction.Use, Footprint.Of(request));
        return dispatcher.Begin(caller, encoded, request.Operation, hash);
    }

    /// <summary>For a call that delivers its answer itself.</summary>
    /// <param name="request">What the call has encoded. Its value may be left out.</param>
    public T Post<T>(in Caller caller, in KvRequest request, T call)
        where T : DispatchedCall
    {
        access.Check(caller, AccessAction.Use, Footprint.Of(request));
        return dispatcher.Post(call);
    }

    /// <summary>Throws <see cref="ApiException"/> for an answer that is an error.</summary>
    public Task<KvResponse> AskAsync(in Caller caller, in KvRequest request)
    {
        access.Check(caller, AccessAction.Use, Footprint.Of(request));
        return dispatcher.AskAsync(caller, request, KeyHash.Of(request.Key.Span));
    }

    /// <inheritdoc cref="RequestDispatcher.OnAnswered"/>
    public void OnAnswered(DispatchedCall call, KvResponse written) => dispatcher.OnAnswered(call, written);

    /// <summary>Sends the items to their shards. Each has a result of its own, in their order.</summary>
    public async Task<KvResponse[]> BatchAsync(Caller caller, KvRequest[] items, byte[] idempotencyKey, uint windowMillis, Fence? fence)
    {
        access.Check(caller, AccessAction.Use, Footprint.Of(items) with { Fence = fence });
        KvBatchPlan plan = new(items, idempotencyKey, windowMillis, map, dispatcher.Limits.MaxBatchBytes, fence);
        for (IReadOnlyList<KvBatchPart> parts = plan.TakeParts(); parts.Count > 0; parts = plan.TakeParts())
        {
            PendingCall[] calls = [.. parts.Select(part => dispatcher.Begin(caller, part.Request, part.Operation, part.Hash))];
            for (int i = 0; i < parts.Count; i++) plan.OnAnswer(parts[i], await calls[i].Completion);
        }

        return [.. items.Zip(plan.Results, Placed)];
    }

    /// <summary>An item that no shard served is shown with the shard that the map names for its key.</summary>
    private KvResponse Placed(KvRequest item, KvResponse result)
    {
        if (result.Index.Value != 0) return result;
        ShardDescription shard = map.Current.ByKey(item.Key.Span);
        return result with { Group = new GroupId(shard.Id), Epoch = shard.Epoch };
    }
}
