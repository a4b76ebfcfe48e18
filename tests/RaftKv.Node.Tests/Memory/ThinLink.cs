using System.Net;
using System.Net.Sockets;

namespace RaftKv.Node.Tests.Memory;

/// <summary>Forwards one connection to a port of 127.0.0.1, and reads the server's bytes at a steady pace.</summary>
internal sealed class ThinLink : IDisposable
{
    private const int TicksPerSecond = 40;

    private readonly TaskCompletionSource _saturated = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private readonly TcpListener _listener = new(IPAddress.Loopback, 0);

    /// <summary>With a large receive buffer, the server would not notice the pace.</summary>
    private readonly TcpClient _server = new(AddressFamily.InterNetwork) { ReceiveBufferSize = 128 * 1024, NoDelay = true };

    public ThinLink(int serverPort, int bytesPerSecond)
    {
        _listener.Start();

        // An error closes the connection, which fails the client's call.
        _ = ForwardAsync(serverPort, bytesPerSecond / TicksPerSecond);
    }

    public int Port => ((IPEndPoint)_listener.LocalEndpoint).Port;

    /// <summary>Completes when the link first holds the server back.</summary>
    public Task Saturated => _saturated.Task;

    public void Dispose()
    {
        _listener.Dispose();
        _server.Dispose();
    }

    private async Task ForwardAsync(int serverPort, int bytesPerTick)
    {
        using TcpClient client = await _listener.AcceptTcpClientAsync();
        client.NoDelay = true;
        await _server.ConnectAsync(IPAddress.Loopback, serverPort);
        _ = client.GetStream().CopyToAsync(_server.GetStream());

        using PeriodicTimer pace = new(TimeSpan.FromSeconds(1) / TicksPerSecond);
        byte[] buffer = new byte[bytesPerTick];
        for (int unpaced = 0, read; (read = await _server.GetStream().ReadAsync(buffer.AsMemory(unpaced))) > 0;)
        {
            await client.GetStream().WriteAsync(buffer.AsMemory(unpaced, read));
            unpaced = (unpaced + read) % bytesPerTick;
            if (unpaced > 0) continue;
            _saturated.TrySetResult();
            await pace.WaitForNextTickAsync();
        }
    }
}
