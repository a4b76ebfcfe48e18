using RaftKv.Contracts;
using RaftKv.Kv;
using RaftKv.Node.Calls;
using RaftKv.Node.Native;
using RaftKv.Node.Sockets;

namespace RaftKv.Node.Services;

/// <summary>Asks the shards for what the plan of one list needs. It counts as a working list until it is disposed of.</summary>
internal sealed class ListReader(RequestDispatcher dispatcher, KvListPlan plan, Caller caller, Func<int, int> countWorking) : IDisposable
{
    public const long MaxWaitingBytes = 4 * Limits.Mebi;

    private long _hurriesAt = long.MaxValue;

    /// <summary>The answer that has ended the list early, if one has.</summary>
    public KvResponse? Failure => plan.Failure;

    public async Task<ulong> CountAsync()
    {
        while (await AskAsync(long.MaxValue)) caller.Gone.ThrowIfCancellationRequested();
        caller.Identity.Usage?.OnServed(bytes: 0, (long)plan.Count);
        return (ulong)plan.Count;
    }

    /// <summary>When half of the timeout is over, or too many deleted keys are in the way, the page ends with the keys that it has.</summary>
    /// <returns>The cursor is the last key, or a later one up to which everything was looked at. Null if there is nothing more.</returns>
    public async Task<(List<KvListItem> Items, long Bytes, ReadOnlyMemory<byte>? Cursor)> PageAsync(long limit)
    {
        _hurriesAt = BootClock.DeadlineIn(caller.TimeoutMillis / 2);
        List<KvListItem> items = [];
        long bytes = 0;
        ReadOnlyMemory<byte>? cursor = null;
        while (cursor is null && await NextAsync(limit - items.Count) is { } item)
        {
            bytes += item.Row.Key.Length + item.Row.Value.Length;
            if (items.Count == limit || (bytes > dispatcher.Limits.MaxListBytes && items.Count > 0)) cursor = items[^1].Row.Key;
            else items.Add(item);
        }

        if (plan.EndsEarly && plan.Failure is null) cursor ??= plan.Position;
        return (items, bytes, cursor);
    }

    /// <summary>The next key with its value. Null at the end, or after a <see cref="Failure"/>.</summary>
    public async ValueTask<KvListItem?> NextAsync(long wanted)
    {
        KvListItem item;
        while (!plan.TryTake(out item))
            if (!await AskAsync(Math.Max(0, wanted) + 1)) return null;
        caller.Identity.Usage?.OnServed(item.Row.Key.Length + item.Row.Value.Length, listedKeys: 1);
        if (!item.Row.IsValueLeftOut) return item;
        if (plan.IsStale) return await ListAloneAsync(item) ?? await NextAsync(wanted);

        // Values this large are left out of a chunk. This one is read now, as it was when the shard was listed.
        KvRequest get = new(KvOperation.Get, item.Row.Key, Revision: item.AsOf);
        KvResponse found = await dispatcher.CallAsync(get.Encode(), get.Operation, KeyHash.Of(item.Row.Key.Span), NextDeadline());
        caller.Identity.Usage?.OnServed(found.ValueBytes);
        if (found.Error is null) return item with { Row = item.Row with { Value = found.Value, IsValueLeftOut = false } };
        plan.OnLost(found);
        return null;
    }

    /// <summary>
    /// While a list waits for its client, its keys and values count as an answer, and it does not count as working. So clients that do not
    /// read cannot keep other lists out.
    /// </summary>
    public async ValueTask AwaitClientAsync(ValueTask flush, long heldBytes)
    {
        BudgetShare? share = flush.IsCompleted ? null : caller.Memory!.Share;
        share?.Take(heldBytes);
        if (share is not null) countWorking(-1);
        try
        {
            await flush;
        }
        finally
        {
            share?.GiveBack(heldBytes);
            if (share is not null) countWorking(1);
        }
    }

    public void Dispose() => countWorking(-1);

    /// <summary>A get would wait for an undecided transaction. Null if the key has gone meanwhile, or the list has failed.</summary>
    private async ValueTask<KvListItem?> ListAloneAsync(KvListItem item)
    {
        ulong hash = KeyHash.Of(item.Row.Key.Span);
        KvListRequest one = new(
            new HashRange(hash, unchecked(hash + 1)), item.Row.Key, (byte[])[.. item.Row.Key.Span, 0], 0, 1, uint.MaxValue)
        {
            WantsLeases = plan.WantsLeases,
        };
        KvResponse found = await dispatcher.CallAsync(one.AsStale(), KvOperation.List, hash, NextDeadline());
        if (found.Error is not null) plan.OnLost(found);
        if (found.Error is not null || KvListChunk.Decode(found.Value).Rows is not [var row]) return null;
        caller.Identity.Usage?.OnServed(row.Value.Length);
        return item with { Row = row };
    }

    private long NextDeadline()
    {
        if (BootClock.NowMicros >= _hurriesAt) plan.HurryUp();
        return caller.Deadline;
    }

    /// <summary>False if the plan needs nothing more, or has failed.</summary>
    private async ValueTask<bool> AskAsync(long maxRows)
    {
        long deadline = NextDeadline();
        IReadOnlyList<KvListPart> parts = plan.TakeParts(maxRows);
        if (parts.Count == 0) return false;
        KvResponse[] answers =
            await Task.WhenAll(parts.Select(part => dispatcher.CallAsync(part.Request, KvOperation.List, part.Hash, deadline).AsTask()));
        for (int i = 0; i < answers.Length; i++) plan.OnAnswer(parts[i], answers[i]);
        return plan.Failure is null;
    }
}
