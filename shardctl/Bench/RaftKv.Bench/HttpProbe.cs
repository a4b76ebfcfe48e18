using System.Net.Sockets;
using RaftKv.Client;

namespace RaftKv.Bench;

public static class HttpProbe
{
    /// <summary>The text at a path of a server. Null when the server does not answer in time, or answers with an error.</summary>
    public static async Task<string?> TryGetAsync(HttpClient http, ClientEndpoint server, string path, CancellationToken cancellation)
    {
        try
        {
            return await http.GetStringAsync(new Uri(server.Url, path), cancellation);
        }
        catch (Exception exception) when (exception is HttpRequestException or OperationCanceledException or SocketException)
        {
            cancellation.ThrowIfCancellationRequested();
            return null;
        }
    }
}
