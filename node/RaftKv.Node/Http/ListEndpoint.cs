using System.Buffers.Text;
using Microsoft.AspNetCore.Http;
using RaftKv.Contracts;
using RaftKv.Kv;
using RaftKv.Node.Native;
using RaftKv.Node.Sockets;

namespace RaftKv.Node.Http;

/// <summary>
/// GET /v1/kv without a key: the keys of all shards, merged in byte order. The answer is a page, a stream of lines, or a count.
/// </summary>
/// <remarks>
/// Each shard is shown as it was at one log index, which every item names. So a list is linearizable within a shard, not across shards. A
/// page is complete before it is sent, so an error has its HTTP status. A stream is sent while it is made, and its last line says how it
/// ended.
/// <para>The timeout of a page holds for the whole page. When half of it is over, or when too many deleted keys stand in the way, the page
/// ends with the keys that it has, and its cursor says where to go on. A stream or a count may take longer than any request, so their
/// timeout holds for each question to the shards.</para>
/// </remarks>
internal sealed class ListEndpoint(Door door, LiveMap map)
{
    private const long MaxWaitingBytes = 4 * Limits.Mebi;
    private int _lists;

    /// <summary>Throws <see cref="ApiException"/>.</summary>
    public async Task HandleAsync(HttpContext http, RequestTarget target)
    {
        http.Response.Headers.Vary = "Accept";
        bool isStream = Negotiation.WantsStream(http.Request);
        ListParameters asked = ListParameters.Read(target, door.Limits, isStream);
        if (http.Request.Method == HttpMethods.Head) asked = asked with { Limit = 1 }; // Only the head is sent, and one key is enough to know it.
        int timeoutMillis = KvParameters.ReadTimeoutMillis(http.Request.Headers, door.Limits);
        int most = door.Limits.MaxListsAtOnce;
        if (door.Clients.Answers is var answers && answers.Used is var used && used >= answers.Limit)
        {
            string detail = $"{used} bytes of answers wait for clients, the limit is {answers.Limit}";
            throw new ApiException(ErrorCode.Overloaded, detail, answers.Limit, used);
        }

        try
        {
            if (Interlocked.Increment(ref _lists) is var lists && lists > most) throw new ApiException(ErrorCode.Overloaded, $"{most} lists are under way, which is the limit", most, lists);
            http.Response.Headers["RaftKv-Consistency"] = "linearizable";
            if (asked.Query.CountOnly) await CountAsync(http, asked.Query, timeoutMillis, isStream);
            else if (isStream) await StreamAsync(http, asked, timeoutMillis);
            else await PageAsync(http, asked, timeoutMillis);
        }
        finally
        {
            Interlocked.Decrement(ref _lists);
        }
    }

    private async Task CountAsync(HttpContext http, KvListQuery query, int timeoutMillis, bool isStream)
    {
        KvListPlan plan = new(query, map.Current, MaxWaitingBytes);
        while (await AskAsync(plan, long.MaxValue, () => Door.DeadlineIn(timeoutMillis)))
            if (http.RequestAborted.IsCancellationRequested) return; // Nobody waits for the answer any more.

        ThrowIfFailed(http, plan.Failure);
        using JsonBody body = new(http, isStream ? Negotiation.StreamType : "application/json");
        body.Json.WriteStartObject();
        body.Json.WriteNumber("count", plan.Count);
        body.Json.WriteEndObject();
        await AwaitClientAsync(http, body.FlushAsync(), 0);
    }

    private async Task PageAsync(HttpContext http, ListParameters asked, int timeoutMillis)
    {
        KvListPlan plan = new(asked.Query, map.Current, MaxWaitingBytes, isPage: true);
        (long deadline, long half) = (Door.DeadlineIn(timeoutMillis), Door.DeadlineIn(timeoutMillis / 2));
        List<KvListItem> items = [];
        long bytes = 0;
        ReadOnlyMemory<byte>? cursor = null;
        while (cursor is null && await NextAsync(plan, asked.Limit - items.Count, Deadline) is { } item)
        {
            bytes += item.Row.Key.Length + item.Row.Value.Length;
            if (items.Count == asked.Limit || (bytes > door.Limits.MaxListBytes && items.Count > 0)) cursor = items[^1].Row.Key;
            else items.Add(item);
        }

        ThrowIfFailed(http, plan.Failure);
        if (plan.EndsEarly) cursor ??= plan.Position;
        using JsonBody body = new(http, "application/json");
        body.Json.WriteStartObject();
        body.Json.WriteStartArray("items");
        foreach (KvListItem item in items)
        {
            body.Row(item, asked.Query.KeysOnly);
            await AwaitClientAsync(http, body.YieldAsync(), bytes);
        }

        body.Json.WriteEndArray();
        WriteEnd(body, items.Count, cursor);
        body.Json.WriteEndObject();
        await AwaitClientAsync(http, body.FlushAsync(), bytes);

        long Deadline()
        {
            if (BootClock.NowMicros >= half) plan.HurryUp();
            return deadline;
        }
    }

    private async Task StreamAsync(HttpContext http, ListParameters asked, int timeoutMillis)
    {
        KvListPlan plan = new(asked.Query, map.Current, MaxWaitingBytes);
        KvListItem? next = await NextAsync(plan, asked.Limit, Deadline);
        ThrowIfFailed(http, plan.Failure);
        using JsonBody body = new(http, Negotiation.StreamType);
        long count = 0;
        ReadOnlyMemory<byte> last = default;
        for (; next is { } item && count < asked.Limit; next = await NextAsync(plan, asked.Limit - count, Deadline))
        {
            body.Row(item, asked.Query.KeysOnly);
            body.EndLine();
            count++;
            last = item.Row.Key;
            await AwaitClientAsync(http, body.YieldAsync(), MaxWaitingBytes);
        }

        body.Json.WriteStartObject();
        bool hasMore = next is not null || plan.Failure is not null;
        WriteEnd(body, count, hasMore ? last : default(ReadOnlyMemory<byte>?));
        if (plan.Failure is { } failure)
        {
            if (failure.Group.Value != 0) body.Json.WriteNumber("shard", failure.Group.Value);
            body.Error(failure.Error!, failure.Detail, failure.Exceeded);
        }

        body.Json.WriteEndObject();
        body.EndLine();
        await AwaitClientAsync(http, body.FlushAsync(), MaxWaitingBytes);

        long Deadline() => Door.DeadlineIn(timeoutMillis);
    }

    /// <summary>
    /// While a list waits for its client, its keys and values count as an answer, and it does not count as a list that the node works on.
    /// So clients that do not read cannot take all places.
    /// </summary>
    private async ValueTask AwaitClientAsync(HttpContext http, ValueTask flush, long heldBytes)
    {
        BudgetShare? share = flush.IsCompleted ? null : http.AnswerShare();
        share?.Take(heldBytes);
        if (share is not null) Interlocked.Decrement(ref _lists);
        try
        {
            await flush;
        }
        finally
        {
            share?.GiveBack(heldBytes);
            if (share is not null) Interlocked.Increment(ref _lists);
        }
    }

    /// <param name="cursor">The last key, or a later one up to which everything was looked at. So it stays valid whatever happens to shards
    /// and keys. Null if there is nothing more.</param>
    private static void WriteEnd(JsonBody body, long count, ReadOnlyMemory<byte>? cursor)
    {
        body.Json.WriteNumber("count", count);
        body.Json.WriteBoolean("more", cursor is not null);
        if (cursor is { } last) body.Json.WriteString("cursor", Base64Url.EncodeToString(last.Span));
    }

    /// <summary>The next key with its value. Null at the end, or if the plan has failed.</summary>
    private async ValueTask<KvListItem?> NextAsync(KvListPlan plan, long wanted, Func<long> deadline)
    {
        KvListItem item;
        while (!plan.TryTake(out item))
            if (!await AskAsync(plan, Math.Max(0, wanted) + 1, deadline)) return null;
        if (!item.Row.IsValueLeftOut) return item;

        // Values this large are left out of a chunk. This one is read now, as it was when the shard was listed.
        KvRequest get = new(KvOperation.Get, item.Row.Key, Revision: item.AsOf);
        KvResponse found = await door.CallAsync(get.Encode(), get.Operation, KeyHash.Of(item.Row.Key.Span), deadline());
        if (found.Error is null) return item with { Row = item.Row with { Value = found.Value, IsValueLeftOut = false } };
        plan.OnLost(found);
        return null;
    }

    /// <summary>Asks the shards for what the plan needs next. False if it needs nothing more, or has failed.</summary>
    private async ValueTask<bool> AskAsync(KvListPlan plan, long maxRows, Func<long> deadline)
    {
        long until = deadline();
        IReadOnlyList<KvListPart> parts = plan.TakeParts(maxRows);
        if (parts.Count == 0) return false;
        KvResponse[] answers = await Task.WhenAll(parts.Select(part => door.CallAsync(part.Request, KvOperation.List, part.Hash, until).AsTask()));
        for (int i = 0; i < answers.Length; i++) plan.OnAnswer(parts[i], answers[i]);
        return plan.Failure is null;
    }

    /// <summary>Throws if the plan has failed, and names the shard that could not answer.</summary>
    private void ThrowIfFailed(HttpContext http, KvResponse? failure)
    {
        if (failure is null) return;
        if (map.Current.ById(failure.Group.Value) is { } shard)
            ApiResponse.SetPosition(new KestrelHeaders(http), failure, door.NodeName, map, shard.Range.Start);
        throw new ApiException(failure.Error!, failure.Detail, failure.Exceeded?.Limit, failure.Exceeded?.Actual);
    }
}
