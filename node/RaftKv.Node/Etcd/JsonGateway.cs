using System.Collections.Frozen;
using System.Text;
using Google.Protobuf;
using Grpc.Core;
using Microsoft.AspNetCore.Http;
using RaftKv.Node.Http;

namespace RaftKv.Node.Etcd;

/// <summary>
/// etcd's JSON gateway: the calls of its API as POST requests below /v3/. Names are those of the protocol, 64-bit numbers are texts, and
/// bytes are base64.
/// </summary>
internal sealed class JsonGateway(EtcdMethods methods, BodyReader bodies)
{
    private static readonly JsonFormatter s_formatter = new(JsonFormatter.Settings.Default.WithPreserveProtoFieldNames(true));
    private readonly FrozenDictionary<string, EtcdMethod> _methods = methods.ByJsonPath();

    public async Task HandleAsync(HttpContext http, string path)
    {
        try
        {
            if (!_methods.TryGetValue(path, out EtcdMethod? method)) throw new RpcException(new Status(StatusCode.NotFound, "Not Found"));
            EtcdCall call = EtcdCall.Of(http, DateTime.MaxValue, methods.Limits);
            ReadOnlyMemory<byte> body = await bodies.ReadDocumentAsync(http.Request, call.Deadline);
            string answer = s_formatter.Format(await method.AnswerAsync(body.IsEmpty ? "{}" : Encoding.UTF8.GetString(body.Span), call));
            await ApiResponse.WriteBytesAsync(http, Encoding.UTF8.GetBytes(answer), "application/json");
        }
        catch (Exception exception) when (exception is RpcException or InvalidJsonException or InvalidProtocolBufferException or FormatException or ApiException)
        {
            Status status = exception switch
            {
                RpcException refused => refused.Status,
                ApiException problem => EtcdError.Of(problem.Error, problem.Message),
                _ => new Status(StatusCode.InvalidArgument, exception.Message),
            };
            await ApiResponse.WriteJsonAsync(http, new EtcdProblemJson((int)status.StatusCode, status.Detail, []), ApiJson.Readable.EtcdProblemJson, HttpStatusOf(status.StatusCode));
        }
    }

    /// <summary>As every gateway from gRPC to JSON translates them.</summary>
    public static int HttpStatusOf(StatusCode code) => code switch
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
