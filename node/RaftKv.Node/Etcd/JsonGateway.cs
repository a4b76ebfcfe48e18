using System.Collections.Frozen;
using System.Text.Json;
using Google.Protobuf;
using Grpc.Core;
using Microsoft.AspNetCore.Http;
using RaftKv.Node.Services;
using RaftKv.Node.Web;

namespace RaftKv.Node.Etcd;

/// <summary>
/// etcd's JSON gateway: the calls of its API as POST requests below /v3/. Names are those of the protocol, 64-bit numbers are texts, and
/// bytes are base64.
/// </summary>
internal sealed class JsonGateway(EtcdMethods methods, BodyReader bodies)
{
    /// <summary>
    /// How many times its own size an answer takes in memory. It exists as the bytes that were read, as parsed objects, and as JSON in
    /// base64.
    /// </summary>
    private const byte AnswerCopies = 4;

    private readonly FrozenDictionary<string, EtcdMethod> _methods = methods.ByJsonPath();

    public async Task HandleAsync(HttpContext http, string path)
    {
        EtcdCall call = EtcdCall.Of(http, DateTime.MaxValue, methods.Limits, http.RequestAborted);
        JsonAnswers answers = new(http.Response);
        try
        {
            // Older clients look for the calls of leases below /v3/kv/, and for all calls below /v3beta/.
            path = path.Replace("/kv/lease/", "/lease/", StringComparison.Ordinal).Replace("/v3beta/", "/v3/", StringComparison.Ordinal);
            if (!_methods.TryGetValue(path, out EtcdMethod? method))
                throw new RpcException(new Status(StatusCode.NotFound, "Not Found"));
            call = methods.Admit(call with { Caller = call.Caller with { AnswerCopies = AnswerCopies } }, method);
            await method.AnswerAsync(
                await bodies.ReadDocumentAsync(http.Request, call.Caller.Deadline, cost: RequestCost.Gateway),
                answers,
                call
            );
        }
        catch (Exception exception) when (StatusOf(exception, call) is { } status)
        {
            if (http.Response.HasStarted)
                answers.WriteError(JsonSerializer.Serialize(ProblemOf(status), ApiJson.Readable.EtcdProblemJson));
            else
                await AnswerAsync(http, status);
        }

        await answers.EndAsync(call.Gone);
    }

    /// <summary>Answers with an error. The response must not have started.</summary>
    public static Task AnswerAsync(HttpContext http, Status status) =>
        ApiResponse.WriteJsonAsync(
            http,
            ProblemOf(status) with
            {
                Error = status.Detail,
            },
            ApiJson.Readable.EtcdProblemJson,
            HttpStatusOf(status.StatusCode)
        );

    private static EtcdProblemJson ProblemOf(Status status) => new((int)status.StatusCode, status.Detail, []);

    /// <summary>
    /// Returns the error with which to answer an exception, or null if the exception is to propagate, as after an I/O error.
    /// </summary>
    private static Status? StatusOf(Exception exception, EtcdCall call) =>
        exception switch
        {
            RpcException refused => refused.Status,
            InvalidJsonException or InvalidProtocolBufferException or FormatException or JsonException => new Status(
                StatusCode.InvalidArgument,
                exception.Message
            ),
            IOException => null,
            _ => call.ErrorOf(exception)?.Status,
        };

    /// <summary>Returns the HTTP status for a gRPC code, as all gateways from gRPC to JSON map it.</summary>
    public static int HttpStatusOf(StatusCode code) =>
        code switch
        {
            StatusCode.OK => StatusCodes.Status200OK,
            StatusCode.Cancelled => StatusCodes.Status499ClientClosedRequest,
            StatusCode.InvalidArgument or StatusCode.FailedPrecondition or StatusCode.OutOfRange => StatusCodes.Status400BadRequest,
            StatusCode.DeadlineExceeded => StatusCodes.Status504GatewayTimeout,
            StatusCode.NotFound => StatusCodes.Status404NotFound,
            StatusCode.AlreadyExists or StatusCode.Aborted => StatusCodes.Status409Conflict,
            StatusCode.PermissionDenied => StatusCodes.Status403Forbidden,
            StatusCode.Unauthenticated => StatusCodes.Status401Unauthorized,
            StatusCode.ResourceExhausted => StatusCodes.Status429TooManyRequests,
            StatusCode.Unimplemented => StatusCodes.Status501NotImplemented,
            StatusCode.Unavailable => StatusCodes.Status503ServiceUnavailable,
            _ => StatusCodes.Status500InternalServerError,
        };
}
