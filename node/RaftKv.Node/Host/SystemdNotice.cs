using System.Net.Sockets;
using RaftKv.Node.Services;

namespace RaftKv.Node.Host;

/// <summary>Tells systemd when the node is ready. A unit of <c>Type=notify</c>, such as etcd's, would otherwise time out.</summary>
internal static partial class SystemdNotice
{
    public static async Task SendWhenReadyAsync(NodeView view, ILogger logger, CancellationToken stop)
    {
        if (Environment.GetEnvironmentVariable("NOTIFY_SOCKET") is not { Length: > 0 } path) return;
        await view.FirstReady.WaitAsync(stop);
        try
        {
            using Socket socket = new(AddressFamily.Unix, SocketType.Dgram, ProtocolType.Unspecified);
            await socket.SendToAsync("READY=1"u8.ToArray(), new UnixDomainSocketEndPoint(path[0] == '@' ? $"\0{path[1..]}" : path), stop);
        }
        catch (Exception failure) when (failure is SocketException or ArgumentException)
        {
            NotSent(logger, path, failure.Message);
        }
    }

    [LoggerMessage(1, LogLevel.Warning, "Cannot tell systemd at {Socket} that the node is ready: {Reason}")]
    private static partial void NotSent(ILogger logger, string socket, string reason);
}
