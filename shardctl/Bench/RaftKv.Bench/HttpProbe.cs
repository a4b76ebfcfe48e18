using System.Net.Security;
using System.Net.Sockets;
using RaftKv.Client;

namespace RaftKv.Bench;

public static class HttpProbe
{
    /// <summary>A handler without a proxy. It speaks this protocol under TLS to endpoints that have TLS.</summary>
    /// <param name="tls">Null: this machine's CAs, and no certificate.</param>
    public static SocketsHttpHandler NewHandler(ClientTls? tls, SslApplicationProtocol protocol)
    {
        return new SocketsHttpHandler { UseProxy = false, ConnectCallback = tls is null ? null : ConnectAsync };

        async ValueTask<Stream> ConnectAsync(SocketsHttpConnectionContext context, CancellationToken cancellation)
        {
            Socket socket = new(SocketType.Stream, ProtocolType.Tcp) { NoDelay = true };
            try
            {
                await socket.ConnectAsync(context.DnsEndPoint, cancellation);
                NetworkStream plain = new(socket, ownsSocket: true);
                if (context.InitialRequestMessage.RequestUri!.Scheme != Uri.UriSchemeHttps) return plain;
                SslStream encrypted = new(plain);
                await tls.AuthenticateAsync(encrypted, context.DnsEndPoint.Host.Trim('[', ']'), protocol, cancellation);
                return encrypted;
            }
            catch
            {
                socket.Dispose();
                throw;
            }
        }
    }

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
