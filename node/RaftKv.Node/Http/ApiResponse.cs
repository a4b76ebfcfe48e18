using System.Globalization;
using System.Text;
using System.Text.Json;
using System.Text.Json.Serialization.Metadata;
using System.Text.Unicode;
using Microsoft.AspNetCore.Http;
using RaftKv.Contracts;
using RaftKv.Kv;
using RaftKv.Node.Sockets;
using RaftKv.Node.Telemetry;

namespace RaftKv.Node.Http;

/// <summary>Writes answers: the headers with the position, JSON documents, and problems.</summary>
internal static class ApiResponse
{
    public const string JsonType = "application/json";
    private const string ProblemType = "application/problem+json";

    /// <summary>
    /// Says which node served the request, and at which position of which shard. If no shard served it, the headers name the shard that
    /// <paramref name="map"/> gives for the hash.
    /// </summary>
    public static void SetPosition(IAnswerHeaders headers, KvResponse response, string ownName, LiveMap map, ulong hash)
    {
        headers.Set("RaftKv-Node", response.Node.Length > 0 ? response.Node : ownName);
        if (response.Index.Value == 0)
        {
            SetShard(headers, map.Current.ByHash(hash));
            if (response.Term.Value != 0) headers.Set("RaftKv-Term", response.Term.Value);
            return;
        }

        headers.Set("RaftKv-Shard", response.Group.Value);
        headers.Set("RaftKv-Epoch", response.Epoch.ToString());
        headers.Set("RaftKv-Term", response.Term.Value);
        headers.Set("RaftKv-Index", response.Index.Value);
        headers.Set("RaftKv-Revision", response.Revision);
    }

    /// <summary>Names the shard that a request is for, when no shard has served it.</summary>
    public static void SetShard(IAnswerHeaders headers, ShardDescription shard)
    {
        headers.Set("RaftKv-Shard", shard.Id);
        headers.Set("RaftKv-Epoch", shard.Epoch.ToString());
    }

    public static string ETagOf(ulong revision) => string.Create(CultureInfo.InvariantCulture, $"\"{revision}\"");

    public static async Task WriteJsonAsync<T>(HttpContext http, T document, JsonTypeInfo<T> type, int status = StatusCodes.Status200OK)
    {
        http.Response.StatusCode = status;
        await WriteBytesAsync(http, JsonSerializer.SerializeToUtf8Bytes(document, type), JsonType);
    }

    public static Task WriteProblemAsync(HttpContext http, ApiException problem)
    {
        if (problem.Allow is not null) http.Response.Headers.Allow = problem.Allow;
        return WriteProblemAsync(http, problem.Error, problem.Message, problem.Limit, problem.Actual, problem.Operation);
    }

    public static Task WriteProblemAsync(
        HttpContext http, ErrorCode error, string detail, long? limit = null, long? actual = null, ulong? operation = null) =>
        WriteAsync(http, Problem(new KestrelHeaders(http), error, detail, limit, actual, operation));

    public static Answer Problem(
        IAnswerHeaders headers, ErrorCode error, string detail, long? limit = null, long? actual = null, ulong? operation = null)
    {
        RequestTelemetry.OnProblem(error);
        // A 503 has none: a shard without a leader mostly gets one within milliseconds, and clients would wait for a whole second.
        if (error.HttpStatus is StatusCodes.Status429TooManyRequests or StatusCodes.Status507InsufficientStorage)
            headers.Set("Retry-After", 1);
        ProblemJson problem = new(
            error.Title, error.HttpStatus, detail, error.Code, error.OutcomeText, error.Retryable, limit, actual, operation);
        return new Answer(error.HttpStatus, ProblemType, JsonSerializer.SerializeToUtf8Bytes(problem, ApiJson.Readable.ProblemJson));
    }

    /// <summary>Kestrel has copied the body when this returns. A large body is a value, which its call has counted.</summary>
    public static Task WriteAsync(HttpContext http, in Answer answer)
    {
        http.Response.StatusCode = answer.Status;
        return answer.ContentType is null ? Task.CompletedTask : WriteCountedAsync(http, answer.Body, answer.ContentType);
    }

    /// <summary>The body counts in the connection's share until the client has taken it.</summary>
    public static async Task WriteBytesAsync(HttpContext http, ReadOnlyMemory<byte> body, string contentType)
    {
        using ClientWait? wait = body.Length > ClientFlow.SmallBytes ? http.AnswerShare().BeginWait(body.Length, http.Abort) : null;
        await WriteCountedAsync(http, body, contentType);
    }

    private static Task WriteCountedAsync(HttpContext http, ReadOnlyMemory<byte> body, string contentType)
    {
        http.Response.ContentType = contentType;
        http.Response.ContentLength = body.Length;
        // Kestrel too compares case-sensitively.
        return http.Request.Method == HttpMethods.Head ? Task.CompletedTask : http.SendAsync(body);
    }

    /// <summary>
    /// The limit that refused a request on one key, and the actual value. For a revision that has not come yet, the limit is the newest
    /// revision.
    /// </summary>
    public static (long Limit, long Actual)? ExceededBy(in KvRequest asked, KvResponse result) =>
        result.Error == ErrorCode.BadRevision ? ((long)result.Revision, (long)asked.Revision) : result.Exceeded;

    /// <summary>How the detail of an error shows a key or value: as text if it is UTF-8, otherwise as base64.</summary>
    public static string Show(ReadOnlySpan<byte> bytes) => Utf8.IsValid(bytes) ? $"'{Encoding.UTF8.GetString(bytes)}'" : $"{Convert.ToBase64String(bytes)} (base64)";

    public static string Text(ulong number) => number.ToString(CultureInfo.InvariantCulture);
}
