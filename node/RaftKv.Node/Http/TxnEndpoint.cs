using Microsoft.AspNetCore.Http;
using RaftKv.Contracts;
using RaftKv.Kv;
using RaftKv.Node.Calls;
using RaftKv.Node.Services;
using RaftKv.Node.Web;

namespace RaftKv.Node.Http;

/// <summary>POST /v1/txn: compare, then, else on any keys, atomic and in one revision.</summary>
internal sealed class TxnEndpoint(Transactions transactions, BodyReader bodies, KvAnswers answers, Limits limits)
{
    /// <summary>Throws <see cref="ApiException"/>.</summary>
    public async Task HandleAsync(HttpContext http)
    {
        var (idempotencyKey, window) = KvParameters.ReadIdempotencyKey(http.Request.Headers, limits);
        Caller caller = http.Caller(limits);
        Fence? fence = LeaseText.ReadFence(http.Request.Headers);
        ReadOnlyMemory<byte> document = await bodies.ReadDocumentAsync(http.Request, caller.Deadline);
        KvTxn txn = Operations.OfTxn(RequestJson.Parse(document.Span, RequestJson.Default.TxnRequestJson), limits);

        // Otherwise the node would wait for memory, and read values, for a client that has gone.
        caller = caller with { AbandonsWhenGone = txn.Then.Concat(txn.Else).Any(static step => step.Operation == KvOperation.Get) };
        KvResponse answer = await transactions.RunAsync(caller, txn, idempotencyKey, window, fence);
        answers.SetPosition(new KestrelHeaders(http), answer, KeyHash.Of(txn.SmallestKey.Span));
        if (answer.IsReplay) http.Response.Headers["Idempotency-Replayed"] = "true";
        ApiException.ThrowIfFailed(answer);
        using JsonBody body = new(http, "application/json");
        body.Json.WriteStartObject();
        body.Json.WriteBoolean("succeeded", answer.Succeeded);
        body.Json.WriteNumber("revision", answer.Revision);
        body.Json.WriteStartArray("results");
        for (int i = 0; i < answer.Items.Length; i++)
        {
            await body.StepAsync((answer.Succeeded ? txn.Then : txn.Else)[i], answer.Items[i], i, answer.Revision);
            await body.YieldAsync();
        }

        body.Json.WriteEndArray();
        body.Json.WriteEndObject();
        await body.FlushAsync();
    }
}
