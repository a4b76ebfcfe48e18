using System.Net;
using System.Net.Security;

namespace RaftKv.Node.Tests.Support;

/// <summary>Fails a gRPC call whose stream the server refuses. .NET would silently send it again, and so hide the refusal.</summary>
internal sealed class SingleAttemptHandler(SslClientAuthenticationOptions? tls = null)
    : DelegatingHandler(new SocketsHttpHandler { UseProxy = false, SslOptions = tls })
{
    protected override Task<HttpResponseMessage> SendAsync(HttpRequestMessage request, CancellationToken cancellationToken)
    {
        request.Content = new Body(request.Content!) { Headers = { ContentType = request.Content!.Headers.ContentType } };
        return base.SendAsync(request, cancellationToken);
    }

    private sealed class Body(HttpContent content) : HttpContent
    {
        private int _attempts;

        protected override Task SerializeToStreamAsync(Stream stream, TransportContext? context) =>
            Interlocked.Increment(ref _attempts) == 1
                ? content.CopyToAsync(stream)
                : throw new HttpRequestException("the server has refused the stream");

        protected override bool TryComputeLength(out long length)
        {
            length = 0;
            return false;
        }
    }
}
