using System.IO.Pipelines;
using System.Net;
using System.Net.Sockets;

namespace RaftKv.Transport;

/// <summary>Makes outgoing connections: from a name to an address, a socket and its pipes. TLS would come between the last two.</summary>
internal static class PeerDialer
{
    private const int WriteSegmentBytes = 64 * 1024;
    private const int ReadBufferBytes = 4096; // the peer sends nothing but its Hello on this connection

    /// <summary>Tries the addresses of the host one after the other. Throws SocketException or OperationCanceledException.</summary>
    public static async Task<PeerConnection> ConnectAsync(string host, int port, TransportOptions options, CancellationToken cancel)
    {
        SocketException? failure = null;
        foreach (IPAddress address in await Dns.GetHostAddressesAsync(host, cancel))
        {
            try
            {
                return await ConnectAsync(new IPEndPoint(address, port), options, cancel);
            }
            catch (SocketException exception)
            {
                failure = exception;
            }
        }

        throw failure ?? new SocketException((int)SocketError.HostNotFound);
    }

    private static async Task<PeerConnection> ConnectAsync(IPEndPoint address, TransportOptions options, CancellationToken cancel)
    {
        Socket socket = new(address.AddressFamily, SocketType.Stream, ProtocolType.Tcp);
        try
        {
            SocketTuning.Apply(socket, options);
            await socket.ConnectAsync(address, cancel);
        }
        catch
        {
            socket.Dispose();
            throw;
        }

        NetworkStream stream = new(socket, ownsSocket: true);
        return new PeerConnection(new StreamPipes(stream), address.ToString(), stream.Dispose);
    }

    /// <summary>
    /// Pipes over a stream. Every flush writes to the socket directly, without a switch to another thread and without an allocation.
    /// </summary>
    private sealed class StreamPipes(Stream stream) : IDuplexPipe
    {
        public PipeReader Input { get; } = PipeReader.Create(stream, new StreamPipeReaderOptions(bufferSize: ReadBufferBytes));

        public PipeWriter Output { get; } = PipeWriter.Create(stream, new StreamPipeWriterOptions(minimumBufferSize: WriteSegmentBytes));
    }
}
