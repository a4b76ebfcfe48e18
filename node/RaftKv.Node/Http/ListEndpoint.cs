using System.Buffers.Text;
using Microsoft.AspNetCore.Http;
using RaftKv.Contracts;
using RaftKv.Kv;
using RaftKv.Node.Calls;
using RaftKv.Node.Services;
using RaftKv.Node.Web;

namespace RaftKv.Node.Http;

/// <summary>
/// GET /v1/kv without a key: the keys of all shards, merged in byte order. The answer is a page, a stream of lines, or a count.
/// </summary>
/// <remarks>
/// A page is complete before it is sent, so an error has its HTTP status. A stream is sent while it is made, and its last line says how it
/// ended.
/// </remarks>
internal sealed class ListEndpoint(Lists lists, KvAnswers answers, ClusterIdentity cluster, Limits limits)
{
    /// <summary>Throws <see cref="ApiException"/>.</summary>
    public async Task HandleAsync(HttpContext http, RequestTarget target)
    {
        http.Response.Headers.Vary = "Accept";
        bool isStream = Negotiation.WantsStream(http.Request);
        ListParameters asked = ListParameters.Read(target, limits, isStream);
        cluster.Exchange(http, asked.Revision ?? 0);
        if (http.Request.Method == HttpMethods.Head) asked = asked with { Limit = 1 }; // Only the head is sent, and one key is enough to know it.
        if (asked.Revision is { } revision) asked = asked with { Query = await lists.PinAsync(http.Caller(limits), asked.Query, revision) };
        if (asked.Cursor is { IsWordForNothing: true } cursor && !await ExistsAsync(http, asked.Query, cursor.Key)) throw cursor.Refusal;
        ListReader list = lists.Open(http.Caller(limits), asked.Query, isPage: !asked.Query.CountOnly && !isStream);
        http.Response.Headers["RaftKv-Consistency"] = asked.Query.IsStale ? "stale" : "linearizable";
        await (asked.Query.CountOnly ? CountAsync(http, list, asked, isStream) : isStream ? StreamAsync(http, list, asked) : PageAsync(http, list, asked));
    }

    /// <summary>Looks for the key at the list's revision, and with its consistency.</summary>
    private async Task<bool> ExistsAsync(HttpContext http, KvListQuery query, byte[] key)
    {
        ListReader list =
            lists.Open(http.Caller(limits), query with { Start = key, End = (byte[])[.. key, 0], CountOnly = true }, isPage: false);
        ulong count = await list.CountAsync();
        ThrowIfFailed(http, list.Failure);
        return count > 0;
    }

    private async Task CountAsync(HttpContext http, ListReader list, ListParameters asked, bool isStream)
    {
        ulong count = await list.CountAsync();
        ThrowIfFailed(http, list.Failure);
        using JsonBody body = new(http, isStream ? Negotiation.StreamType : "application/json");
        body.Json.WriteStartObject();
        body.Json.WriteNumber("count", count);
        WriteRevision(body, asked);
        body.Json.WriteEndObject();
        await body.FlushAsync();
    }

    private async Task PageAsync(HttpContext http, ListReader list, ListParameters asked)
    {
        var (items, cursor) = await list.PageAsync(asked.Limit);
        ThrowIfFailed(http, list.Failure);
        using JsonBody body = new(http, "application/json");
        body.Json.WriteStartObject();
        body.Json.WriteStartArray("items");
        foreach (KvListItem item in items)
        {
            await body.RowAsync(item, asked.Query.KeysOnly);
            await body.YieldAsync();
        }

        body.Json.WriteEndArray();
        WriteEnd(body, items.Count, cursor);
        WriteRevision(body, asked);
        body.Json.WriteEndObject();
        await body.FlushAsync();
    }

    private async Task StreamAsync(HttpContext http, ListReader list, ListParameters asked)
    {
        bool hasNext = await list.MoveNextAsync(asked.Limit);
        ThrowIfFailed(http, list.Failure);
        using JsonBody body = new(http, Negotiation.StreamType);
        long count = 0;
        for (; hasNext && count < asked.Limit; hasNext = await list.MoveNextAsync(asked.Limit - count))
        {
            await body.RowAsync(list.Current, asked.Query.KeysOnly);
            body.EndLine();
            count++;
            await body.YieldAsync();
        }

        body.Json.WriteStartObject();
        bool hasMore = hasNext || list.Failure is not null;
        WriteEnd(body, count, hasMore ? list.PreviousKey : default(ReadOnlyMemory<byte>?));
        WriteRevision(body, asked);
        if (list.Failure is { } failure)
        {
            if (failure.Group.Value != 0) body.Json.WriteNumber("shard", failure.Group.Value);
            body.Error(failure.Error!, failure.Detail, failure.Exceeded);
        }

        body.Json.WriteEndObject();
        body.EndLine();
        await body.FlushAsync();
    }

    /// <param name="cursor">A key, so it stays valid whatever happens to shards and keys. Null if there is nothing more.</param>
    private static void WriteEnd(JsonBody body, long count, ReadOnlyMemory<byte>? cursor)
    {
        body.Json.WriteNumber("count", count);
        body.Json.WriteBoolean("more", cursor is not null);
        if (cursor is { } last) body.Json.WriteString("cursor", Base64Url.EncodeToString(last.Span));
    }

    private static void WriteRevision(JsonBody body, ListParameters asked)
    {
        if (asked.Revision is not null) body.Json.WriteNumber("revision", asked.Query.Revision);
    }

    /// <summary>Throws if the list has failed, and names the shard that could not answer.</summary>
    private void ThrowIfFailed(HttpContext http, KvResponse? failure)
    {
        if (failure is null) return;
        if (answers.Map.ById(failure.Group.Value) is { } shard) answers.SetPosition(new KestrelHeaders(http), failure, shard.Range.Start);
        ApiException.ThrowIfFailed(failure);
    }
}
