using System.Globalization;
using System.Net;
using System.Text.Json;
using System.Text.Json.Nodes;
using System.Text.Json.Serialization.Metadata;
using RaftKv.Contracts.Admin;

namespace RaftKv.Client;

/// <summary>Asks one node about itself. It does not retry, because the caller also wants to know whether this node answers.</summary>
/// <param name="tls">See <see cref="RaftKvClientOptions.Tls"/>.</param>
public sealed class NodeClient(TimeSpan timeout, ClientTls? tls) : IDisposable
{
    private readonly HttpClient _http = HttpConnections.Create(timeout, tls);

    /// <summary>Creates a client without TLS settings. The timeout applies to each request.</summary>
    public NodeClient(TimeSpan timeout)
        : this(timeout, tls: null) { }

    /// <summary>The TLS settings that this client was created with, if any.</summary>
    public ClientTls? Tls => tls;

    /// <inheritdoc cref="RaftKvClientOptions.Credential"/>
    public ClientCredential? Credential { get; init; }

    /// <summary>Returns the status of a node and its replicas (<c>GET /v1/status</c>).</summary>
    public Task<NodeStatus> StatusAsync(ClientEndpoint node, CancellationToken cancellation = default) =>
        AskAsync(node, "v1/status", ClientJson.Default.NodeStatus, cancellation);

    /// <summary>Returns the cluster members that a node knows (<c>GET /v1/nodes</c>).</summary>
    public Task<NodeList> NodesAsync(ClientEndpoint node, CancellationToken cancellation = default) =>
        AskAsync(node, "v1/nodes", ClientJson.Default.NodeList, cancellation);

    /// <summary>Returns a node's copy of the shard map (<c>GET /v1/shards</c>).</summary>
    public Task<ShardList> ShardsAsync(ClientEndpoint node, CancellationToken cancellation = default) =>
        AskAsync(node, "v1/shards", ClientJson.Default.ShardList, cancellation);

    /// <summary>The open operations that the node knows of, without their progress. It does not ask the controller.</summary>
    public Task<OperationInfos> OpenOperationsAsync(ClientEndpoint node, CancellationToken cancellation = default) =>
        AskAsync(node, "v1/admin/operations?state=open&source=node", AdminJson.Default.OperationInfos, cancellation);

    /// <summary>Returns the quotas that the caller may see, as a node knows them (<c>GET /v1/quotas</c>).</summary>
    public Task<QuotaInfos> QuotasAsync(ClientEndpoint node, CancellationToken cancellation = default) =>
        AskAsync(node, "v1/quotas", AdminJson.Default.QuotaInfos, cancellation);

    /// <summary>
    /// Returns a node's debug document for a shard, unchanged. The node must have a replica of the shard. <see cref="Parse"/> converts the
    /// document to a <see cref="GroupDebug"/>.
    /// </summary>
    public Task<JsonObject> GroupAsync(ClientEndpoint node, ulong shard, CancellationToken cancellation = default) =>
        AskAsync(node, string.Create(CultureInfo.InvariantCulture, $"debug/groups/{shard}"), ClientJson.Default.JsonObject, cancellation);

    /// <summary>
    /// Converts the result of <see cref="GroupAsync"/>. Throws <see cref="JsonException"/> if it is not a valid document.
    /// </summary>
    public static GroupDebug Parse(JsonObject document) =>
        document.Deserialize(ClientJson.Default.GroupDebug)
            is { Node: not null, Role: not null, Followers.IsDefault: false, RoleChanges.IsDefault: false } group
            ? group
            : throw new JsonException("members are missing");

    /// <summary>Whether every replica on the node knows a leader and has applied an entry of its term.</summary>
    public async Task<bool> IsReadyAsync(ClientEndpoint node, CancellationToken cancellation = default)
    {
        try
        {
            using HttpResponseMessage answer = await SendAsync(node, "readyz", body: null, proof: null, cancellation).ConfigureAwait(false);
            return answer.IsSuccessStatusCode;
        }
        catch (NodeUnreachableException)
        {
            return false;
        }
    }

    /// <summary>
    /// Calls a route whose bodies are raw bytes. It sends a POST if there is a body, and a GET otherwise. Throws
    /// <see cref="NodeUnreachableException"/> on failure.
    /// </summary>
    /// <param name="path">The path without its leading slash.</param>
    public Task<byte[]> ExchangeAsync(ClientEndpoint node, string path, byte[]? body, CancellationToken cancellation = default) =>
        ExchangeAsync(node, path, body, isAlwaysExplained: true, cancellation);

    /// <summary>Closes the client's connections.</summary>
    public void Dispose() => _http.Dispose();

    private async Task<T> AskAsync<T>(ClientEndpoint node, string path, JsonTypeInfo<T> type, CancellationToken cancellation)
        where T : class
    {
        byte[] answer = await ExchangeAsync(node, path, body: null, isAlwaysExplained: false, cancellation).ConfigureAwait(false);
        try
        {
            return JsonSerializer.Deserialize(answer, type) ?? throw new JsonException("null");
        }
        catch (JsonException)
        {
            RequestError foreign = new(RequestError.NotRaftKv, 200, $"/{path} answers with something else than RaftKv would", node);
            throw new NodeUnreachableException(foreign, isListening: true);
        }
    }

    /// <summary>Returns the body of a successful answer, and throws for any other.</summary>
    /// <param name="isAlwaysExplained">
    /// Whether the error has the node's own explanation for every status, and not only for 400, 401, 403 and 429.
    /// </param>
    private async Task<byte[]> ExchangeAsync(
        ClientEndpoint node,
        string path,
        byte[]? body,
        bool isAlwaysExplained,
        CancellationToken cancellation
    )
    {
        using HttpResponseMessage answer = await SendAsUserAsync(node, path, body, mayRenew: true, cancellation).ConfigureAwait(false);
        byte[] content = await answer.Content.ReadAsByteArrayAsync(cancellation).ConfigureAwait(false);
        if (answer.IsSuccessStatusCode)
            return content;

        ProblemDocument? problem = HttpAttempt.TryReadProblem(content);
        bool isDenied = answer.StatusCode is HttpStatusCode.Unauthorized or HttpStatusCode.Forbidden;
        bool isExplained =
            isAlwaysExplained || isDenied || answer.StatusCode is HttpStatusCode.BadRequest or HttpStatusCode.TooManyRequests;
        string why = isExplained && problem?.Detail is { } detail ? detail : $"/{path} {HttpAttempt.Describe(answer, content)}";
        RequestError refusal = new(problem?.Code ?? RequestError.NotRaftKv, (int)answer.StatusCode, why, node);
        bool mayBeApplied =
            body is not null && answer.StatusCode >= HttpStatusCode.InternalServerError && problem?.Outcome != "not-applied";
        RequestOutcome outcome = mayBeApplied ? RequestOutcome.Unknown : RequestOutcome.Rejected;
        throw new NodeUnreachableException(refusal, isListening: true, outcome) { IsDenied = isDenied, Code = problem?.Code };
    }

    /// <summary>Sends a request with the client's credential. After a 401, it may renew the credential and retry once.</summary>
    private async Task<HttpResponseMessage> SendAsUserAsync(
        ClientEndpoint node,
        string path,
        byte[]? body,
        bool mayRenew,
        CancellationToken cancellation
    )
    {
        Proof? proof = Credential is null
            ? null
            : await Credential.GetAsync(timeout, TimeProvider.System).WaitAsync(cancellation).ConfigureAwait(false);
        if (proof?.Failure is { } why)
        {
            RequestError error = new(RequestError.NoCredential, 0, why, node);
            throw new NodeUnreachableException(error, isListening: false) { Code = error.Code };
        }

        HttpResponseMessage answer = await SendAsync(node, path, body, proof, cancellation).ConfigureAwait(false);
        if (proof is null || answer.StatusCode != HttpStatusCode.Unauthorized)
            return answer;
        Credential!.OnRefused(proof);
        if (!mayRenew || !Credential.CanRenew)
            return answer;
        answer.Dispose();
        return await SendAsUserAsync(node, path, body, mayRenew: false, cancellation).ConfigureAwait(false);
    }

    private async Task<HttpResponseMessage> SendAsync(
        ClientEndpoint node,
        string path,
        byte[]? body,
        Proof? proof,
        CancellationToken cancellation
    )
    {
        ClientEndpoint endpoint = tls is null ? node : node with { IsTls = true };
        using HttpRequestMessage request = new(body is null ? HttpMethod.Get : HttpMethod.Post, new Uri(endpoint.Url, path));
        if (body is not null)
            request.Content = new ByteArrayContent(body) { Headers = { ContentType = new("application/octet-stream") } };
        proof?.AddTo(request);
        using CancellationTokenSource limited = CancellationTokenSource.CreateLinkedTokenSource(cancellation);
        limited.CancelAfter(timeout);
        try
        {
            return await _http.SendAsync(request, limited.Token).ConfigureAwait(false);
        }
        catch (Exception exception) when (HttpConnections.IsFailure(exception))
        {
            cancellation.ThrowIfCancellationRequested();
            if (exception is OperationCanceledException && HttpConnections.DnsTimeoutOf(node) is { } why)
                throw new NodeUnreachableException(node, why, isListening: false);

            // HttpClient reports a connect timeout with an inner TimeoutException. Any other cancellation is this request's timeout.
            bool isListening = exception is OperationCanceledException { InnerException: not TimeoutException };
            bool mayBeApplied =
                body is not null && exception is not HttpRequestException { HttpRequestError: HttpRequestError.ConnectionError };
            RequestError error = NodeUnreachableException.ErrorOf(node, HttpConnections.Explain(exception), isListening);
            throw new NodeUnreachableException(error, isListening, mayBeApplied ? RequestOutcome.Unknown : RequestOutcome.Rejected);
        }
    }
}

/// <summary>
/// A request to one node got no answer, an error, or an answer that is not RaftKv's. The message is one line and names the endpoint.
/// </summary>
public sealed class NodeUnreachableException : RaftKvException
{
    /// <summary>Creates the exception for a node that has not answered.</summary>
    /// <param name="isListening">Something accepted the connection. The process may be alive, but paused or overloaded.</param>
    public NodeUnreachableException(ClientEndpoint node, string why, bool isListening)
        : this(ErrorOf(node, why, isListening), isListening) { }

    internal NodeUnreachableException(RequestError error, bool isListening, RequestOutcome outcome = RequestOutcome.Rejected)
        : base(outcome, error) => IsListening = isListening;

    /// <inheritdoc/>
    public override string Message => $"{Error.Endpoint}: {Error.Detail}";

    /// <summary>Whether a server appears to be listening at the node's address.</summary>
    public bool IsListening { get; }

    /// <summary>Whether the node is running, but refuses this client's credential or denies it permission.</summary>
    public bool IsDenied { get; init; }

    /// <summary>As <see cref="RequestError.Code"/>, if the node has named one.</summary>
    public string? Code { get; init; }

    internal static RequestError ErrorOf(ClientEndpoint node, string why, bool isListening) =>
        new(isListening ? RequestError.NoAnswer : RequestError.CannotConnect, 0, why, node);
}
