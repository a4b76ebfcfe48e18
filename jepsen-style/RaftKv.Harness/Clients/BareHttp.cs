using System.Net.Http.Headers;
using System.Text.Json.Nodes;
using RaftKv.Checking;
using ClientEndpoint = RaftKv.Client.ClientEndpoint;

namespace RaftKv.Harness.Clients;

/// <summary>What one attempt over bare HTTP has brought.</summary>
/// <param name="Outcome">Ok, Failed or Unknown.</param>
/// <param name="Error">The error's code. Empty for Ok.</param>
/// <param name="IsServed">Whether the node responded, and with a status below 500.</param>
/// <param name="Headers">Null without a response.</param>
internal sealed record BareResponse(OutcomeKind Outcome, string Error, bool IsServed, JsonNode Body, HttpResponseHeaders? Headers = null);

/// <summary>Sends single requests without the client library, and never retries them.</summary>
internal static class BareHttp
{
    /// <summary>It always has content, because HttpClient silently repeats a request without any when its connection breaks.</summary>
    public static HttpRequestMessage RequestTo(ClientEndpoint node, HttpMethod method, string path, JsonObject? body = null) =>
        new(method, new Uri(node.Url, $"/v1/{path}")) { Content = new StringContent(body?.ToJsonString() ?? "") };

    /// <summary>Sends and disposes the request. A cancellation gives an unknown outcome, and no exception.</summary>
    public static async Task<BareResponse> SendAsync(HttpClient http, HttpRequestMessage request, CancellationToken stop)
    {
        try
        {
            using HttpResponseMessage response = await http.SendAsync(request, stop);
            JsonNode body = await BodyOfAsync(response, stop);
            return response.IsSuccessStatusCode
                ? new BareResponse(OutcomeKind.Ok, "", IsServed: true, body, response.Headers)
                : new BareResponse(OutcomeOf(body), CodeOf(response, body), (int)response.StatusCode < 500, body, response.Headers);
        }
        catch (Exception failure) when (IsOfNetwork(failure))
        {
            return failure is HttpRequestException { HttpRequestError: HttpRequestError.ConnectionError }
                ? new BareResponse(OutcomeKind.Failed, "unreachable", IsServed: false, new JsonObject())
                : new BareResponse(OutcomeKind.Unknown, "no-answer", IsServed: false, new JsonObject());
        }
        finally
        {
            request.Dispose();
        }
    }

    public static OutcomeKind OutcomeOf(JsonNode problem) =>
        (string?)problem["outcome"] == "not-applied" ? OutcomeKind.Failed : OutcomeKind.Unknown;

    public static async Task<JsonNode> BodyOfAsync(HttpResponseMessage response, CancellationToken stop) =>
        await response.Content.ReadAsStringAsync(stop) is ['{', ..] text ? JsonNode.Parse(text)! : new JsonObject();

    public static string CodeOf(HttpResponseMessage response, JsonNode problem) =>
        (string?)problem["code"] ?? $"http-{response.StatusCode:D}";

    public static ulong Number(JsonNode? parent, string name) => (ulong?)parent?[name] ?? 0;

    public static bool IsOfNetwork(Exception failure) =>
        failure is HttpRequestException or IOException or System.Net.Sockets.SocketException or OperationCanceledException;
}
