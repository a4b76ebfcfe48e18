using System.Text;
using Microsoft.AspNetCore.Http;
using RaftKv.Contracts;
using RaftKv.Kv;
using RaftKv.Node.Coordination;

namespace RaftKv.Node.Http;

/// <summary>/v1/leases. Every method throws <see cref="ApiException"/>.</summary>
internal sealed class LeaseEndpoint(Door door, BodyReader bodies, Leases leases, Renewals renewals)
{
    public async Task GrantAsync(HttpContext http)
    {
        long deadline = door.DeadlineOf(http);
        GrantJson grant = RequestJson.Parse((await bodies.ReadDocumentAsync(http.Request, deadline)).Span, RequestJson.Default.GrantJson);
        if (grant.Ttl is not { } seconds) throw new ApiException(ErrorCode.BadTtl, "the body has no ttl, such as {\"ttl\":60}");
        if (seconds < 1 || seconds > door.Limits.MaxTtlSeconds)
            throw KvParameters.NotUpTo(door.Limits.MaxTtlSeconds, seconds, ErrorCode.BadTtl, $"ttl {seconds} is not a number of seconds");
        ulong? tag = LeaseText.HashOfTag(Encoding.UTF8.GetBytes(grant.Tag ?? "")) ?? LeaseText.ReadTag(http.Request.Headers);
        var (id, ttl, _) = await leases.GrantAsync(0, tag, seconds, deadline);
        await ApiResponse.WriteJsonAsync(http, new LeaseJson(LeaseText.Of(id), ttl), ApiJson.Readable.LeaseJson);
    }

    public async Task RenewAsync(HttpContext http, string id)
    {
        LeaseName lease = NameOf(http, id);
        using CancellationTokenSource timeout = new(KvParameters.ReadTimeoutMillis(http.Request.Headers, door.Limits));
        try
        {
            long ttl = await renewals.RenewAsync(lease, timeout.Token);
            if (ttl == 0) throw new ApiException(ErrorCode.LeaseNotFound, $"lease {id} has ended, or a split has parted it from its keys");
            await ApiResponse.WriteJsonAsync(http, new LeaseJson(LeaseText.Of(lease.Id), ttl), ApiJson.Readable.LeaseJson);
        }
        catch (OperationCanceledException) when (timeout.IsCancellationRequested && !http.Response.HasStarted)
        {
            throw new ApiException(ErrorCode.OutcomeUnknown, "the renewal was not confirmed before the deadline; it may be repeated");
        }
    }

    public async Task RevokeAsync(HttpContext http, string id)
    {
        KvResponse answer = await leases.RevokeAsync(NameOf(http, id), LeaseText.ReadFence(http.Request.Headers), door.DeadlineOf(http));
        await ApiResponse.WriteJsonAsync(http, new DeleteJson(true, answer.Revision), ApiJson.Readable.DeleteJson);
    }

    public async Task ReadAsync(HttpContext http, RequestTarget target, string id)
    {
        bool wantsKeys = ListParameters.ReadFlag(target.EncodedParameters(["keys"]), "keys");
        using PendingCall read = leases.BeginRead(NameOf(http, id), wantsKeys, door.DeadlineOf(http), http.AnswerShare());
        LeaseAnswer found = LeaseAnswer.Decode(Door.Checked(await read.Completion).Value);
        using JsonBody body = new(http, "application/json");
        Begin(body, found.Leases[0]);
        if (wantsKeys) body.Json.WriteStartArray("keys");
        foreach (ReadOnlyMemory<byte> key in found.Keys)
        {
            body.Json.WriteStartObject();
            body.Bytes("key", key.Span);
            body.Json.WriteEndObject();
            await body.YieldAsync();
        }

        if (wantsKeys) body.Json.WriteEndArray();
        body.Json.WriteEndObject();
        await body.FlushAsync();
    }

    /// <summary>It is sent while it is read. An error behind the first leases breaks the connection.</summary>
    public async Task ListAsync(HttpContext http)
    {
        await using var pages = leases.ListAsync(() => door.DeadlineOf(http)).GetAsyncEnumerator();
        bool hasMore = await pages.MoveNextAsync();
        using JsonBody body = new(http, "application/json");
        body.Json.WriteStartObject();
        body.Json.WriteStartArray("leases");
        for (; hasMore; hasMore = await pages.MoveNextAsync())
        {
            foreach (LeaseState lease in pages.Current.Leases)
            {
                Begin(body, lease);
                body.Json.WriteEndObject();
            }

            await body.FlushAsync();
        }

        body.Json.WriteEndArray();
        body.Json.WriteEndObject();
        await body.FlushAsync();
    }

    private static LeaseName NameOf(HttpContext http, string id) => LeaseName.Of(LeaseText.ReadId(id), LeaseText.ReadTag(http.Request.Headers));

    private static void Begin(JsonBody body, LeaseState lease)
    {
        body.Json.WriteStartObject();
        body.Json.WriteString("id", LeaseText.Of(lease.Id));
        body.Json.WriteNumber("ttl", lease.TtlMillis / 1000);
        body.Json.WriteNumber("remainingMillis", lease.RemainingMillis);
    }
}
