using RaftKv.Contracts;
using RaftKv.Raft;

namespace RaftKv.Kv;

/// <summary>Applies puts, adds, deletes and batches of them, at most once for each idempotency key. Owned by APPLY.</summary>
internal sealed class IdempotentWrites(ShardBatch shard, KeyWriter writer, IdempotencyTable idempotency)
{
    public KvApplied Apply(in Entry entry, in KvRequest request) =>
        ApplyOnce(entry, request, idempotency.NameOf(request.Key, entry, request), request.Fence);

    /// <summary>Applies each item as if it had come alone, one after the other.</summary>
    public KvApplied[] ApplyBatch(in Entry entry, in KvRequest request)
    {
        KvBatch batch = KvBatch.Decode(request.Value);
        KvApplied[] results = new KvApplied[batch.Items.Length];
        for (int i = 0; i < results.Length; i++)
        {
            var (position, item) = batch.Items[i];
#if MUTANTS
            if (Mutants.On(Mutant.DedupIgnoresItem)) position = 0;
#endif
            WriteName name = idempotency.NameOf(item.Key, entry.FeatureLevel, request, position, batch.Fingerprint);
            results[i] = ApplyOnce(entry, item, name, request.Fence);
        }

        return results;
    }

    /// <summary>Applies a write of one key, unless its idempotency key says that it was applied or refused before.</summary>
    private KvApplied ApplyOnce(in Entry entry, in KvRequest request, in WriteName name, Fence? fence)
    {
        // The sender only guessed which shard owns the key. Here, at this index, it is decided.
        bool isOwn = shard.Owns(request.Key.Span);
#if MUTANTS
        isOwn |= Mutants.On(Mutant.RangeCheckedOnlyWhenProposed);
        if (isOwn && Mutants.On(Mutant.DedupLookupSkipped) && idempotency.Recall(name) is { Refusal: null })
            return writer.Apply(request, fence);
#endif
        if (!isOwn) return new ShardRefusal(ErrorCode.WrongShard).ToWrite(shard.Meta.Epoch);
        if (idempotency.Admit(name) is { } known) return known.ToWrite(shard.Meta.Epoch);
        return idempotency.Record(name, entry, writer.Apply(request, fence));
    }
}
