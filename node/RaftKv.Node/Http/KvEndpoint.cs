using System.Runtime.CompilerServices;
using Microsoft.AspNetCore.Http;
using RaftKv.Contracts;
using RaftKv.Kv;
using RaftKv.Node.Coordination;
using RaftKv.Node.Native;

namespace RaftKv.Node.Http;

/// <summary>PUT, GET, HEAD and DELETE of one key: request in, <see cref="KvCall"/> through STEP, answer out.</summary>
internal sealed class KvEndpoint(Door door, BodyReader bodies, LiveMap map)
{
    /// <summary>Throws <see cref="ApiException"/> for a request that is refused before anything is appended anywhere.</summary>
    /// <param name="operation">Put, Get or Delete.</param>
    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder))]
    public async ValueTask HandleAsync(HttpContext http, RequestTarget target, KvOperation operation)
    {
        byte[] key = KvParameters.ReadKey(target, operation, door.Limits);
        ulong hash = KeyHash.Of(key);
        try
        {
            KvRequest request = KvParameters.ReadRequest(key, target, http.Request.Headers, operation, door.Limits);
            long deadline = door.DeadlineOf(http);
            if (operation == KvOperation.Get)
            {
                Preconditions conditions = Preconditions.Read(http.Request.Headers);
                long askedAt = BootClock.NowMicros;
                using PendingCall reading = door.Begin(request.Encode(), operation, hash, deadline);
                KvResponse read = await reading.Completion;
                SetConsistency(http.Response.Headers, request.Consistency, read, askedAt);
                await AnswerReadAsync(http, request, read, hash, conditions);
                return;
            }

            WriteCondition condition = WriteCondition.Read(http.Request.Headers);
            request = condition.ApplyTo(request);
            if (operation == KvOperation.Put) RefusePart(http.Request.Headers);
            byte[] encoded = operation == KvOperation.Put ? await bodies.ReadPutAsync(http.Request, request, deadline) : request.Encode();
            using PendingCall call = condition.IsTxn ? door.Begin(condition.Wrap(encoded), KvOperation.Txn, hash, deadline) : door.Begin(encoded, operation, hash, deadline);
            KvResponse written = await call.Completion;
            await AnswerWriteAsync(http, request, condition.IsTxn ? condition.Unwrap(written) : written, hash);
            door.OnAnswered(call, written);
        }
        catch when (!http.Response.HasStarted)
        {
            ApiResponse.SetShard(http, map.Current.ByHash(hash)); // The code that answers this exception does not know the key.
            throw;
        }
    }

    /// <summary>A put stores whole values. One that sends a part of a value must not replace the whole with it (RFC 9110 §14.5).</summary>
    private static void RefusePart(IHeaderDictionary headers)
    {
        if (headers.ContentRange.Count > 0) throw new ApiException(ErrorCode.BadArgument, $"Content-Range: {headers.ContentRange} sends a part of a value; PUT replaces the whole");
    }

    /// <summary>
    /// The node that served a stale read tells its age at the moment it was asked. That was not before <paramref name="askedAt"/>, so the
    /// time since then is added.
    /// </summary>
    private static void SetConsistency(IHeaderDictionary headers, KvConsistency consistency, KvResponse read, long askedAt)
    {
        if (read.Index.Value == 0) return;
        headers["RaftKv-Consistency"] = consistency == KvConsistency.Stale ? "stale" : read.IsByLease ? "lease" : "linearizable";
        if (consistency == KvConsistency.Stale)
            headers["RaftKv-Age-Ms"] = read.AgeMicros is { } age ? ApiResponse.Text((ulong)(age + BootClock.NowMicros - askedAt + 999) / 1000) : "unknown";
    }

    private async Task AnswerReadAsync(HttpContext http, KvRequest request, KvResponse read, ulong hash, Preconditions conditions)
    {
        ApiResponse.SetPosition(http, read, door.NodeName, map, hash);
        if (read.Error is { } error)
        {
            (long Limit, long Actual)? exceeded = ApiResponse.ExceededBy(request, read);
            await ApiResponse.WriteProblemAsync(http, error, read.Detail, exceeded?.Limit, exceeded?.Actual);
            return;
        }

        IHeaderDictionary headers = http.Response.Headers;
        if (!read.Existed)
        {
            await ApiResponse.WriteProblemAsync(http, ErrorCode.KeyNotFound, "the key has no value");
            return;
        }

        string etag = ApiResponse.ETagOf(read.Revision);
        headers.ETag = etag;
        headers["RaftKv-Created"] = ApiResponse.Text(read.Created);
        headers["RaftKv-Version"] = ApiResponse.Text(read.Version);
        if (read.Lease != 0) headers["RaftKv-Lease"] = LeaseText.Of(read.Lease);
        if (read.TtlMillis > 0) headers["RaftKv-Ttl"] = ApiResponse.Text((read.TtlMillis + 999) / 1000);
        int status = conditions.StatusOfRead(etag);
        if (status == StatusCodes.Status200OK) await ApiResponse.WriteBytesAsync(http, read.Value, "application/octet-stream");
        else if (status == StatusCodes.Status304NotModified) http.Response.StatusCode = status;
        else await ApiResponse.WriteProblemAsync(http, ErrorCode.PreconditionFailed, $"the key's revision is {read.Revision}");
    }

    private async Task AnswerWriteAsync(HttpContext http, KvRequest request, KvResponse written, ulong hash)
    {
        ApiResponse.SetPosition(http, written, door.NodeName, map, hash);
        IHeaderDictionary headers = http.Response.Headers;
        if (written.IsReplay) headers["Idempotency-Replayed"] = "true";
        if (written.Error is { } error)
        {
            if (error == ErrorCode.PreconditionFailed && written is { Existed: true, Revision: > 0 }) headers.ETag = ApiResponse.ETagOf(written.Revision);
            await ApiResponse.WriteProblemAsync(http, error, DetailOf(written), written.Exceeded?.Limit, written.Exceeded?.Actual);
            return;
        }

        headers["RaftKv-Prev-Revision"] = ApiResponse.Text(written.PrevRevision);
        if (request.Operation == KvOperation.Delete)
        {
            await ApiResponse.WriteJsonAsync(http, new DeleteJson(written.Existed, written.Revision), ApiJson.Readable.DeleteJson);
            return;
        }

        headers.ETag = ApiResponse.ETagOf(written.Revision);
        await ApiResponse.WritePutAsync(http, request.Key.Span, written.Revision, written.Created, written.Version);
    }

    private static string DetailOf(KvResponse written) =>
        written.Error == ErrorCode.PreconditionFailed && !written.Existed ? "the key has no value" : written.Detail;
}
