using System.Globalization;
using Google.Protobuf;
using Microsoft.AspNetCore.Http;
using RaftKv.Contracts;
using RaftKv.Contracts.Etcd;
using RaftKv.Kv;
using RaftKv.Node.Coordination;

namespace RaftKv.Node.Http;

/// <summary>/v1/locks/{name} and /v1/elections/{name}. Every method throws <see cref="ApiException"/>.</summary>
internal sealed class LockEndpoint(Door door, BodyReader bodies, Locks locks, CancellationToken stopping)
{
    private const int MaxWaitSeconds = 86_400;

    public async Task AcquireAsync(HttpContext http, RequestTarget target, string name)
    {
        IReadOnlyDictionary<string, string> parameters = target.Parameters(["lease", "wait"]);
        (LockQueue queue, long lease, TimeSpan wait) = (QueueOf(name), ReadLease(parameters), ReadWait(parameters));
        long deadline = door.DeadlineOf(http);
        ByteString value = await ReadValueAsync(http, deadline);
        Contender contender = new(queue, lease, value, LeaseText.ReadFence(http.Request.Headers));
        await AnswerAsync(http, await locks.AcquireAsync(contender, wait, deadline, http.RequestAborted));
    }

    public async Task ReadAsync(HttpContext http, RequestTarget target, string name)
    {
        bool observes = ListParameters.ReadFlag(target.EncodedParameters(["observe"]), "observe") && http.Request.Method != HttpMethods.Head;
        LockQueue queue = QueueOf(name);
        await (observes ? ObserveAsync(http, queue) : AnswerAsync(http, await locks.HoldingAsync(queue, door.DeadlineOf(http))));
    }

    /// <summary>With the token it may be repeated: it then never releases a later hold of the same lease.</summary>
    public async Task ReleaseAsync(HttpContext http, RequestTarget target, string name)
    {
        IReadOnlyDictionary<string, string> parameters = target.Parameters(["lease", "token"]);
        ByteString key = QueueOf(name).KeyOf(ReadLease(parameters));
        TxnRequest leave = parameters.ContainsKey("token")
            ? LockQueue.Leave(new Fence(key.Memory, ReadToken(parameters)))
            : EtcdTxn.Of(new RequestOp { RequestDeleteRange = new DeleteRangeRequest { Key = key } });
        TxnResponse done = await locks.RunAsync(leave, KeyHash.Of(key.Span), door.DeadlineOf(http), LeaseText.ReadFence(http.Request.Headers));
        bool isDeleted = done.Succeeded && done.Responses[0].ResponseDeleteRange.Deleted > 0;
        await ApiResponse.WriteJsonAsync(http, new DeleteJson(isDeleted, (ulong)done.Header.Revision), ApiJson.Readable.DeleteJson);
    }

    public async Task ProclaimAsync(HttpContext http, RequestTarget target, string name)
    {
        IReadOnlyDictionary<string, string> parameters = target.Parameters(["lease", "token"]);
        Fence place = new(QueueOf(name).KeyOf(ReadLease(parameters)).Memory, ReadToken(parameters));
        long deadline = door.DeadlineOf(http);
        TxnRequest proclaim = LockQueue.Proclaim(place, await ReadValueAsync(http, deadline));
        TxnResponse done = await locks.RunAsync(proclaim, KeyHash.Of(place.Key.Span), deadline, LeaseText.ReadFence(http.Request.Headers));
        if (!done.Succeeded) throw new ApiException(ErrorCode.Fenced, $"the lease does not lead with token {place.Token}");
        await ApiResponse.WriteJsonAsync(http, new ProclaimJson(done.Header.Revision), ApiJson.Readable.ProclaimJson);
    }

    private async Task ObserveAsync(HttpContext http, LockQueue queue)
    {
        using CancellationTokenSource end = CancellationTokenSource.CreateLinkedTokenSource(http.RequestAborted, stopping);
        using EventStream stream = new(http);
        ulong revision = 0;
        try
        {
            await foreach (Holding holding in locks.ObserveAsync(queue, end.Token))
            {
                stream.Begin(holding.Holder is null ? "vacant" : "held", revision = (ulong)holding.At.Revision);
                if (holding.Holder is { } holder) Write(stream.Body, holder);
                stream.End();
                await stream.FlushAsync(end.Token);
            }
        }
        catch (OperationCanceledException) when (stopping.IsCancellationRequested)
        {
            stream.Cancel(revision, ErrorCode.ShuttingDown, $"node {door.NodeName} is stopping: go on at another");
        }
        catch (ApiException problem) when (http.Response.HasStarted)
        {
            stream.Cancel(revision, problem.Error, problem.Message);
        }
    }

    private static async Task AnswerAsync(HttpContext http, Holding holding)
    {
        if (holding.Holder is null) throw new ApiException(ErrorCode.NotHeld, $"there is no contender at revision {holding.At.Revision}");
        using JsonBody body = new(http, "application/json");
        body.Json.WriteStartObject();
        Write(body, holding.Holder);
        body.Json.WriteNumber("waiting", holding.Waiting);
        body.Json.WriteEndObject();
        await body.FlushAsync();
    }

    private static void Write(JsonBody body, KeyValue holder)
    {
        body.Bytes("key", holder.Key.Span);
        body.Bytes("value", holder.Value.Span);
        if (holder.Lease != 0) body.Json.WriteString("lease", LeaseText.Of(holder.Lease));
        body.Json.WriteNumber("token", holder.CreateRevision);
        body.Json.WriteString("fence", LeaseText.Of(LockQueue.PlaceOf(holder)));
    }

    private LockQueue QueueOf(string name) =>
        name.Length == 0 ? throw new ApiException(ErrorCode.KeyEmpty, "the name is empty") : locks.QueueOf(RequestTarget.DecodePercent(name));

    /// <summary>It is read as the value of a put, with the same limit.</summary>
    private async Task<ByteString> ReadValueAsync(HttpContext http, long deadline)
    {
        byte[] put = await bodies.ReadPutAsync(http.Request, new KvRequest(KvOperation.Put, "/"u8.ToArray()), deadline);
        return UnsafeByteOperations.UnsafeWrap(KvRequest.Decode(put).Value);
    }

    private static long ReadLease(IReadOnlyDictionary<string, string> parameters) => parameters.TryGetValue("lease", out string? text)
        ? LeaseText.ReadId(text)
        : throw new ApiException(ErrorCode.BadArgument, "the parameter lease is missing; POST /v1/leases grants one");

    private static ulong ReadToken(IReadOnlyDictionary<string, string> parameters) =>
        KvParameters.TryReadNumber(parameters.GetValueOrDefault("token"), long.MaxValue, out long token)
            ? (ulong)token
            : throw new ApiException(ErrorCode.BadArgument, parameters.TryGetValue("token", out string? text)
                ? $"token '{text}' is not a positive number"
                : "the parameter token is missing; the answer to the POST has it");

    private static TimeSpan ReadWait(IReadOnlyDictionary<string, string> parameters)
    {
        if (!parameters.TryGetValue("wait", out string? text)) return Timeout.InfiniteTimeSpan;
        bool isNumber = decimal.TryParse(text, NumberStyles.AllowDecimalPoint, CultureInfo.InvariantCulture, out decimal seconds);
        if (isNumber && seconds <= MaxWaitSeconds) return TimeSpan.FromSeconds((double)seconds);
        throw new ApiException(ErrorCode.BadArgument, $"wait '{text}' is not a number of seconds from 0 to {MaxWaitSeconds}");
    }
}
