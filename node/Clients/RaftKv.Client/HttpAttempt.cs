using System.Globalization;
using System.Net;
using System.Net.Http.Headers;
using System.Text;
using System.Text.Json;

namespace RaftKv.Client;

/// <summary>The result of one attempt, with the HTTP answer if there was one. Without an answer, <c>Status</c> is 0.</summary>
internal sealed record HttpAttempt(
    AttemptResult Result,
    ClientEndpoint Endpoint,
    HttpStatusCode Status,
    HttpResponseHeaders? Headers,
    byte[] Body,
    RequestError? Error
)
{
    /// <summary>Every answer of a node has this header, and no other server sends it.</summary>
    private const string NodeHeader = "RaftKv-Node";
    private const int MaxLineBytes = 300;

    private HttpAttempt(AttemptResult result, ClientEndpoint endpoint, string code, string why)
        : this(result, endpoint, 0, null, [], new RequestError(code, 0, why, endpoint)) { }

    /// <summary>Creates the result of an attempt that got no answer.</summary>
    /// <param name="result">Lost, or NotSent, or NoConnection.</param>
    public static HttpAttempt Failed(ClientEndpoint endpoint, AttemptResult result, string why) =>
        new(result, endpoint, result == AttemptResult.Lost ? RequestError.NoAnswer : RequestError.CannotConnect, why);

    /// <summary>Creates the result of an attempt that was not sent, because the client could not get a credential for it.</summary>
    public static HttpAttempt WithoutCredential(ClientEndpoint endpoint, string why) =>
        new(AttemptResult.Refused, endpoint, RequestError.NoCredential, why);

    /// <summary>Creates the result of an attempt that got an HTTP answer, whatever its status.</summary>
    public static HttpAttempt Answered(ClientEndpoint endpoint, HttpResponseMessage answer, byte[] body)
    {
        int status = (int)answer.StatusCode;
        ProblemDocument? problem = answer.IsSuccessStatusCode ? null : TryReadProblem(body);
        if (problem is null && status == 503 && body.AsSpan().StartsWith("not ready\n"u8))
            problem = NotReadyProblemOf(body);
        bool isFromNode = problem?.Code is not null || answer.Headers.Contains(NodeHeader);
        AttemptResult result = isFromNode
            ? AttemptClassifier.Classify(status, problem?.Code, problem?.Outcome, problem?.Retryable)
            : AttemptClassifier.ClassifyForeign(status, isRead: answer.RequestMessage?.Method == HttpMethod.Get);
        RequestError? error = result == AttemptResult.Answered ? null : ErrorOf(endpoint, answer, body, problem);
        return new HttpAttempt(result, endpoint, answer.StatusCode, answer.Headers, body, error);
    }

    /// <summary>
    /// The response to an <see cref="EventRequest"/>, whose stream of events is still open. It is null for other requests. Whoever made the
    /// request disposes of it.
    /// </summary>
    public HttpResponseMessage? Events { get; init; }

    /// <summary>The credential that this attempt has sent.</summary>
    public Proof? Proof { get; init; }

    public bool IsUnauthenticated => Status == HttpStatusCode.Unauthorized && Result == AttemptResult.Refused;

    /// <summary>
    /// Whether the attempt has failed in such a way that a retry may succeed, at another node or later. <c>Settled</c> is a refusal that
    /// the shard has recorded, such as a failed condition, so it is as final as <c>Refused</c>.
    /// </summary>
    public bool MayPassLater => Result is not (AttemptResult.Answered or AttemptResult.Refused or AttemptResult.Settled);

    /// <summary>
    /// Ranks how well this attempt explains a failure. An answer ranks highest, then a request that got no answer, and then an unsent one.
    /// </summary>
    private int Informativeness
    {
        get
        {
            if (Result is AttemptResult.NotSent or AttemptResult.NoConnection)
                return 0;
            bool isUnanswered = Status == 0 && MayPassLater;
            return isUnanswered ? 1 : 2;
        }
    }

    /// <summary>
    /// Returns whichever of this attempt and an earlier one better explains why the request has failed. An endpoint's earlier error is out
    /// of date once that endpoint refuses connections.
    /// </summary>
    /// <param name="mayBeApplied">
    /// Whether an attempt of a write was sent and got no answer. That remains the reason for the unknown outcome, even if the endpoint has
    /// gone down since.
    /// </param>
    public HttpAttempt OrMoreTelling(HttpAttempt? earlier, bool mayBeApplied)
    {
        if (earlier is null || Informativeness >= earlier.Informativeness)
            return this;
        bool isEarlierOutdated = Result == AttemptResult.NotSent && Endpoint == earlier.Endpoint && !mayBeApplied;
        return isEarlierOutdated ? this : earlier;
    }

    /// <summary>The revision in the ETag header, or 0 if there is none.</summary>
    public ulong ETag =>
        Headers?.ETag is { } tag
        && ulong.TryParse(tag.Tag.AsSpan().Trim('"'), NumberStyles.None, CultureInfo.InvariantCulture, out ulong revision)
            ? revision
            : 0;

    public long RetryAfterMicros => (long)(Headers?.RetryAfter?.Delta?.TotalMicroseconds ?? 0);

    /// <summary>The node, the shard and the place in its log at which the request was served, according to the headers.</summary>
    public Position Position =>
        Headers is null
            ? Position.None
            : new Position(Text(NodeHeader), Number("RaftKv-Shard"), Text("RaftKv-Epoch"), Number("RaftKv-Term"), Number("RaftKv-Index"));

    /// <summary>The age of a stale read; null if it is not known, and for everything else.</summary>
    public TimeSpan? Age =>
        long.TryParse(Text("RaftKv-Age-Ms"), NumberStyles.None, CultureInfo.InvariantCulture, out long millis)
            ? TimeSpan.FromMilliseconds(millis)
            : null;

    /// <summary>What is left of the value's time to live; null if it has none.</summary>
    public TimeSpan? Ttl =>
        long.TryParse(Text("RaftKv-Ttl"), NumberStyles.None, CultureInfo.InvariantCulture, out long seconds)
            ? TimeSpan.FromSeconds(seconds)
            : null;

    /// <summary>Returns a header as a number, or 0 if it is missing.</summary>
    public ulong Number(string header) =>
        ulong.TryParse(Text(header), NumberStyles.None, CultureInfo.InvariantCulture, out ulong number) ? number : 0;

    /// <summary>Returns a header, or an empty string if it is missing.</summary>
    public string Text(string header) =>
        Headers is not null && Headers.NonValidated.TryGetValues(header, out HeaderStringValues values) ? values.ToString() : "";

    /// <summary>Converts the plain-text answer of a failed readiness probe into a problem document.</summary>
    private static ProblemDocument NotReadyProblemOf(byte[] body)
    {
        string detail = string.Join(": ", Encoding.UTF8.GetString(body).Trim().Split('\n').Take(2));
        return new(Title: null, Detail: detail, Code: RequestError.NotReady, Outcome: null, Retryable: null, Operation: null, Limit: null);
    }

    private static RequestError ErrorOf(ClientEndpoint endpoint, HttpResponseMessage answer, byte[] body, ProblemDocument? problem)
    {
        int status = (int)answer.StatusCode;
        string detail = problem?.Detail ?? problem?.Title ?? Describe(answer, body, withoutLine: " and nothing that RaftKv would");
        return new RequestError(problem?.Code ?? RequestError.NotRaftKv, status, detail, endpoint) { Operation = problem?.Operation };
    }

    /// <summary>Describes an answer by its status, followed by its line of text or else by <paramref name="withoutLine"/>.</summary>
    public static string Describe(HttpResponseMessage answer, byte[] body, string withoutLine = "") =>
        $"answers {(int)answer.StatusCode}" + (TryReadLine(answer, body) is { } line ? $": {line}" : withoutLine);

    /// <summary>
    /// Returns the body if it is one short line of plain text, and null otherwise. For example, a node's peer port answers with a line that
    /// names the client port.
    /// </summary>
    private static string? TryReadLine(HttpResponseMessage answer, byte[] body)
    {
        if (answer.Content.Headers.ContentType?.MediaType != "text/plain" || body.Length > MaxLineBytes)
            return null;
        string line = Encoding.UTF8.GetString(body).Trim();
        return line.Length > 0 && !line.Any(char.IsControl) ? line : null;
    }

    public static ProblemDocument? TryReadProblem(byte[] body)
    {
        try
        {
            return JsonSerializer.Deserialize(body, ClientJson.Default.ProblemDocument);
        }
        catch (JsonException)
        {
            return null;
        }
    }
}

/// <summary>
/// The body of a write, which records whether sending has started. HttpClient asks for the body once it has a connection, and before it
/// sends the request's last byte. Until then, no server can have applied the write.
/// </summary>
/// <remarks>
/// Even a delete gets a body, an empty one, and that has a second reason. If a connection ends before the answer, HttpClient resends the
/// request up to three times, unless it has started to send a body. A delete without a body could therefore be applied twice.
/// </remarks>
internal sealed class WriteContent(ReadOnlyMemory<byte> value) : HttpContent
{
    private volatile bool _hasStarted;

    public bool HasStarted => _hasStarted;

    /// <summary>Is called when the connection has taken a piece of a large body, and more is to come.</summary>
    public Action? OnPiece { get; set; }

    /// <summary>Records that the server has discarded what was sent so far.</summary>
    public void OnUnprocessed() => _hasStarted = false;

    protected override async Task SerializeToStreamAsync(Stream stream, TransportContext? context)
    {
        _hasStarted = true;
        ReadOnlyMemory<byte> rest = value;
        while (rest.Length > ObservedContent.PieceBytes)
        {
            await stream.WriteAsync(rest[..ObservedContent.PieceBytes]).ConfigureAwait(false);
            OnPiece?.Invoke();
            rest = rest[ObservedContent.PieceBytes..];
        }

        await stream.WriteAsync(rest).ConfigureAwait(false);
    }

    protected override bool TryComputeLength(out long length)
    {
        length = value.Length;
        return true;
    }
}
