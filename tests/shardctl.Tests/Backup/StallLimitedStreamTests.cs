using System.Net;
using System.Net.Sockets;
using Microsoft.Extensions.Time.Testing;
using RaftKv.Contracts;
using RaftKv.Shardctl.Backup;

namespace RaftKv.Shardctl.Tests.Backup;

public sealed class StallLimitedStreamTests : IDisposable
{
    private static readonly TimeSpan AlmostTheLimit = S3Connections.StallLimit - TimeSpan.FromSeconds(1);
    private readonly FakeTimeProvider _time = new();
    private readonly StallLimitedStream _stream;
    private readonly NetworkStream _peer;

    public StallLimitedStreamTests()
    {
        using TcpListener listener = new(IPAddress.Loopback, 0);
        listener.Server.ReceiveBufferSize = 64 * Limits.Kibi;
        listener.Start();
        Socket socket = new(AddressFamily.InterNetwork, SocketType.Stream, ProtocolType.Tcp);
        socket.Connect(listener.LocalEndpoint);
        (_stream, _peer) = (new(socket, S3Connections.StallLimit, _time), new(listener.AcceptSocket(), ownsSocket: true));
    }

    [Fact]
    public async Task A_download_may_be_slow_but_may_not_stall()
    {
        for (byte i = 0; i < 20; i++)
        {
            _time.Advance(AlmostTheLimit);
            _peer.WriteByte(i);
            Assert.Equal(i, _stream.ReadByte());
        }

        await AssertStallsAsync(_stream.ReadAsync(new byte[1]).AsTask());
    }

    /// <summary>The peer reads more at a time than the socket buffers hold, so the writer has made progress before each tick.</summary>
    [Fact]
    public async Task An_upload_may_be_slow_but_may_not_stall()
    {
        Task sending = _stream.WriteAsync(new byte[16 * Limits.Mebi]).AsTask();
        for (int i = 0; i < 10; i++)
        {
            _time.Advance(AlmostTheLimit);
            await _peer.ReadExactlyAsync(new byte[Limits.Mebi]);
        }

        Assert.False(sending.IsCompleted);
        await AssertStallsAsync(sending);
    }

    public void Dispose()
    {
        _stream.Dispose();
        _peer.Dispose();
    }

    private async Task AssertStallsAsync(Task transfer)
    {
        // A writer that is still filling the buffers restarts the timer.
        await Wait.UntilAsync("the stall", () =>
        {
            _time.Advance(S3Connections.StallLimit);
            return Task.FromResult(transfer.IsCompleted);
        });
        Assert.Equal("no data has moved for 30 s", (await Assert.ThrowsAsync<IOException>(() => transfer)).Message);
    }
}
