using RaftKv.Contracts;

namespace RaftKv.Kv;

/// <summary>
/// Lets this node's transactions on the same keys take turns, in the order in which they came. So a shard sees at most one contender for a
/// key from each node, however many clients fight over it. Only speed depends on this. Owned by STEP.
/// </summary>
internal sealed class KeyQueues(PlanHost host)
{
    /// <summary>By the hash of a whole key: when the last transaction that writes it has ended, and all before it.</summary>
    private readonly Dictionary<ulong, Pending<bool>> _last = [];

    /// <summary>
    /// True at the turn of these keys. False when so little time is left that the transaction would lock them in vain, as all of a long queue
    /// would. Complete <paramref name="end"/> in either case.
    /// </summary>
    public Pending<bool> AwaitTurnAsync(UsedRange[] uses, long deadlineMicros, Pending<bool> end)
    {
        ILookup<ulong, KeyUse> keys = uses.Where(static used => used.Keys.IsOneKey).ToLookup(static used => XxHash64.Hash(used.Keys.Start.Span), static used => used.Use);
        Pending<bool>[] earlier = [.. keys.Select(key => _last.GetValueOrDefault(key.Key)).OfType<Pending<bool>>().Distinct()];
        ulong[] written = [.. keys.Where(static key => key.Any(static use => (use & KeyUse.Write) != 0)).Select(static key => key.Key)];
        Pending<bool> turn = earlier.Length == 0 ? new() : host.Until(deadlineMicros - Math.Min((deadlineMicros - host.Now) / 4, host.Router.Options.RetryMicros));
        _ = PassOnAsync(earlier, turn, end, written);
        return turn;
    }

    /// <summary>One that gives up early keeps its place, or those behind it would run beside the one whose turn it is.</summary>
    private async Pending<bool> PassOnAsync(Pending<bool>[] earlier, Pending<bool> turn, Pending<bool> end, ulong[] written)
    {
        Pending<bool> passed = new();
        foreach (ulong key in written) _last[key] = passed;
        foreach (Pending<bool> one in earlier) await one;

        // Through the host, or a queue of transactions that have all given up would end in one deep recursion.
        if (earlier.Length > 0) await host.Until(host.Now);
        turn.Complete(true);
        await end;
        foreach (ulong key in written)
            if (_last[key] == passed) _last.Remove(key);
        passed.Complete(true);
        return true;
    }
}
