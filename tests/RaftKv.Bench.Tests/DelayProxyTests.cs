using System.Diagnostics;
using System.Net;
using System.Net.Sockets;

namespace RaftKv.Bench.Tests;

public sealed class DelayProxyTests : IDisposable
{
    private readonly CancellationTokenSource _limit = new(TimeSpan.FromSeconds(60));
    private readonly TcpListener _server = new(IPAddress.Loopback, 0);

    public DelayProxyTests() => _server.Start();

    public void Dispose()
    {
        _server.Dispose();
        _limit.Dispose();
    }

    [Theory]
    [InlineData(2, 200)]
    [InlineData(500, 1)]
    public async Task No_answer_arrives_before_the_round_trip(int roundTripMillis, int exchanges)
    {
        using DelayProxy proxy = NewProxy(roundTripMillis);
        using TcpClient client = await ConnectAsync(proxy);
        using TcpClient accepted = await _server.AcceptTcpClientAsync(_limit.Token);
        client.ReceiveTimeout = accepted.ReceiveTimeout = 60_000;
        List<double> millis = [];
        for (int i = 0; i < exchanges; i++)
        {
            long start = Stopwatch.GetTimestamp();
            client.GetStream().WriteByte(7);
            accepted.GetStream().WriteByte((byte)accepted.GetStream().ReadByte());
            Assert.Equal(7, client.GetStream().ReadByte());
            millis.Add(Stopwatch.GetElapsedTime(start).TotalMilliseconds);
        }

        TestContext.Current.TestOutputHelper!.WriteLine($"shortest {millis.Min()} ms, median {Quantile.Median(millis)} ms");
        Assert.True(millis.Min() >= roundTripMillis, $"an answer took {millis.Min()} ms");
    }

    [Fact]
    public async Task A_stream_larger_than_the_window_arrives_whole_before_its_end()
    {
        byte[] sent = new byte[24 * 1024 * 1024];
        new Random(1).NextBytes(sent);
        using DelayProxy proxy = NewProxy(roundTripMillis: 100);
        using TcpClient client = await ConnectAsync(proxy);
        using TcpClient accepted = await _server.AcceptTcpClientAsync(_limit.Token);
        using MemoryStream received = new();
        Task receiving = accepted.GetStream().CopyToAsync(received, _limit.Token);
        await client.GetStream().WriteAsync(sent, _limit.Token);
        client.Client.Shutdown(SocketShutdown.Send);
        await receiving;
        Assert.True(sent.AsSpan().SequenceEqual(received.ToArray()));
    }

    private DelayProxy NewProxy(int roundTripMillis) =>
        new([((IPEndPoint)_server.LocalEndpoint).Port], TimeSpan.FromMilliseconds(roundTripMillis));

    private async Task<TcpClient> ConnectAsync(DelayProxy proxy)
    {
        TcpClient client = new(AddressFamily.InterNetwork);
        await client.ConnectAsync(IPAddress.Loopback, proxy.Ports[0], _limit.Token);
        return client;
    }
}
