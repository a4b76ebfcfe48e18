using System.Runtime.CompilerServices;
using Microsoft.AspNetCore.Http;
using RaftKv.Contracts;
using RaftKv.Kv;

namespace RaftKv.Node.Http;

/// <summary>PUT, GET, HEAD and DELETE of one key: request in, <see cref="KvCall"/> through STEP, answer out.</summary>
internal sealed class KvEndpoint(Door door, BodyReader bodies, LiveMap map, KvAnswers answers)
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
                using PendingCall reading = door.Begin(request.Encode(), operation, hash, deadline, http.AnswerShare());
                KvResponse read = await reading.Completion;
                await ApiResponse.WriteAsync(http, answers.OfRead(new KestrelHeaders(http), reading, read, conditions));
                return;
            }

            WriteCondition condition = WriteCondition.Read(http.Request.Headers);
            request = condition.ApplyTo(request);
            if (operation == KvOperation.Put) RefusePart(http.Request.Headers);
            byte[] encoded = operation == KvOperation.Put ? await bodies.ReadPutAsync(http.Request, request, deadline) : request.Encode();
            using PendingCall call = condition.IsTxn
                ? door.Begin(condition.Wrap(encoded), KvOperation.Txn, hash, deadline, http.AnswerShare())
                : door.Begin(encoded, operation, hash, deadline, http.AnswerShare());
            KvResponse written = await call.Completion;
            KvResponse alone = condition.IsTxn ? condition.Unwrap(written) : written;
            await ApiResponse.WriteAsync(http, answers.OfWrite(new KestrelHeaders(http), operation, key, hash, alone));
            door.OnAnswered(call, written);
        }
        catch when (!http.Response.HasStarted)
        {
            ApiResponse.SetShard(new KestrelHeaders(http), map.Current.ByHash(hash)); // Whoever answers this does not know the key.
            throw;
        }
    }

    /// <summary>A put stores whole values. One that sends a part of a value must not replace the whole with it (RFC 9110 §14.5).</summary>
    private static void RefusePart(IHeaderDictionary headers)
    {
        if (headers.ContentRange.Count > 0) throw new ApiException(ErrorCode.BadArgument, $"Content-Range: {headers.ContentRange} sends a part of a value; PUT replaces the whole");
    }
}
