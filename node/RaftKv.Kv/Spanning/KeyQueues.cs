using RaftKv.Contracts;

namespace RaftKv.Kv;

/// <summary>
/// Lets this node's transactions on the same keys take turns, in the order in which they came. So a shard sees at most one contender for a
/// key from each node, however many clients fight over it. Only speed depends on this. Owned by STEP.
/// </summary>
internal sealed class KeyQueues
{
    /// <summary>By the hash of a whole key: the end of the last transaction that writes it.</summary>
    private readonly Dictionary<ulong, Pending<bool>> _last = [];

    /// <summary>Returns when it is the turn of these keys, or when the plan is over. Complete <paramref name="end"/> in either case.</summary>
    public async Pending<bool> AwaitTurnAsync(PlanCalls calls, UsedRange[] uses, Pending<bool> end)
    {
        ILookup<ulong, KeyUse> keys = uses.Where(static used => used.Keys.IsOneKey).ToLookup(static used => XxHash64.Hash(used.Keys.Start.Span), static used => used.Use);
        Pending<bool>[] earlier = [.. keys.Select(key => _last.GetValueOrDefault(key.Key)).OfType<Pending<bool>>().Distinct()];
        ulong[] written = [.. keys.Where(static key => key.Any(static use => (use & KeyUse.Write) != 0)).Select(static key => key.Key)];
        foreach (ulong key in written) _last[key] = end;
        end.OnCompleted(() => Array.ForEach(written, key => _ = _last.GetValueOrDefault(key) == end && _last.Remove(key)));
        if (earlier.Length == 0) return true;

        // Through the host, or a queue of transactions that are all over would end in one deep recursion.
        Pending<bool> turn = new();
        int left = earlier.Length;
        foreach (Pending<bool> one in earlier) one.OnCompleted(() => OnEnded(--left == 0));
        calls.Host.At(calls.DeadlineMicros, () => turn.Complete(false));
        return await turn && !calls.IsOver;

        void OnEnded(bool isLast)
        {
            if (isLast) calls.Host.At(calls.Host.Now, () => turn.Complete(true));
        }
    }
}
