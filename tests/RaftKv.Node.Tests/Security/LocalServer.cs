using System.Collections.Concurrent;
using System.Net;
using System.Text;

namespace RaftKv.Node.Tests.Security;

/// <summary>An HTTP server on this machine that a node calls: an issuer of tokens, or a collector of spans.</summary>
internal sealed class LocalServer : IDisposable
{
    private readonly HttpListener _listener = new();

    public LocalServer()
    {
        _listener.Prefixes.Add(Url + "/");
        _listener.Start();
        _ = ServeAsync();
    }

    public string Url { get; } = $"http://127.0.0.1:{FreePorts.Next()}";

    /// <summary>By path. Any other path gets an empty answer.</summary>
    public ConcurrentDictionary<string, string> Documents { get; } = [];

    /// <summary>It answers everything with 503.</summary>
    public bool IsAway { get; set; }

    public ConcurrentQueue<(string Path, string Body)> Received { get; } = [];

    public void Dispose() => _listener.Close();

    private async Task ServeAsync()
    {
        try
        {
            while (true)
            {
                HttpListenerContext call = await _listener.GetContextAsync();
                using StreamReader body = new(call.Request.InputStream, Encoding.Latin1);
                string path = call.Request.Url!.AbsolutePath;
                Received.Enqueue((path, await body.ReadToEndAsync()));
                call.Response.StatusCode = IsAway ? 503 : 200;
                call.Response.Close(Encoding.UTF8.GetBytes(Documents.GetValueOrDefault(path, "")), willBlock: true);
            }
        }
        catch (Exception exception) when (exception is HttpListenerException or ObjectDisposedException)
        {
            // Closed.
        }
    }
}
