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
    public PendingCall Begin(in Caller caller, in KvRequest request, byte[] encoded, ulong hash) =>
        dispatcher.Begin(caller, Admit(caller, request, encoded), request.Operation, hash);

    /// <summary>Checks the caller's rights, and returns what to send.</summary>
    /// <param name="request">Its value may be left out.</param>
    public byte[] Admit(in Caller caller, in KvRequest request, byte[] encoded) =>
        access.Check(caller, AccessAction.Use, Footprint.Of(request)) is > 0 and var user ? (KvRequest.Decode(encoded) with { User = user }).Encode() : encoded;

    /// <summary>For a call that delivers its answer itself. Its request is from <see cref="Admit"/>.</summary>
    public T Post<T>(T call)
        where T : DispatchedCall => dispatcher.Post(call);

    /// <summary>Throws <see cref="ApiException"/> for an answer that is an error.</summary>
    public Task<KvResponse> AskAsync(in Caller caller, in KvRequest request) =>
        dispatcher.AskAsync(caller, request with { User = access.Check(caller, AccessAction.Use, Footprint.Of(request)) }, KeyHash.Of(request.Key.Span));

    /// <inheritdoc cref="RequestDispatcher.OnAnswered"/>
    public void OnAnswered(DispatchedCall call, KvResponse written) => dispatcher.OnAnswered(call, written);

    /// <summary>Sends the items to their shards. Each has a result of its own, in their order.</summary>
    public async Task<KvResponse[]> BatchAsync(Caller caller, KvRequest[] items, byte[] idempotencyKey, uint windowMillis, Fence? fence)
    {
        ulong user = access.Check(caller, AccessAction.Use, Footprint.Of(items) with { Fence = fence });
        KvBatchPlan plan = new(items, idempotencyKey, windowMillis, map, dispatcher.Limits.MaxBatchBytes, fence, user);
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
