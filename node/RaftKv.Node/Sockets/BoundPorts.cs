using System.Net;
using System.Net.Sockets;
using RaftKv.Node.Options;
using RaftKv.Node.Security;

namespace RaftKv.Node.Sockets;

/// <summary>
/// The two listening sockets. They are bound before anything is created, so a port that is in use leaves no trace. Connections wait in the
/// backlog until the server runs, unless the start has to <see cref="Wait"/>.
/// </summary>
internal sealed class BoundPorts : IDisposable
{
    private const int Backlog = 512;
    private readonly Socket _client;
    private readonly Socket _peer;

    private BoundPorts(Socket client, Socket peer, StartWait wait)
    {
        _client = client;
        _peer = peer;
        Wait = wait;
    }

    /// <summary>Answers on the client port while the start waits.</summary>
    public StartWait Wait { get; }

    public NodeTls Tls => Wait.Tls;

    /// <summary>The address with its real port, also if port 0 was asked for.</summary>
    public IPEndPoint Client => (IPEndPoint)_client.LocalEndPoint!;

    public IPEndPoint Peer => (IPEndPoint)_peer.LocalEndPoint!;

    /// <summary>
    /// Waits for an address that this machine does not have: that of a tunnel may come after the node's start. Throws
    /// <see cref="OptionException"/> if a port is in use.
    /// </summary>
    public static async Task<BoundPorts> BindAsync(NodeOptions options, StartWait wait)
    {
        Socket client = wait.ClientPort = await ListenAsync(OptionTable.ListenClient, options.ListenClient, wait);
        try
        {
            return new BoundPorts(client, await ListenAsync(OptionTable.ListenPeer, options.ListenPeer, wait), wait);
        }
        catch
        {
            await wait.EndAsync();
            client.Dispose();
            throw;
        }
    }

    /// <summary>The socket that listens on <paramref name="address"/>. The server owns it from now on.</summary>
    public Socket SocketOf(EndPoint address) => address.Equals(Client) ? _client : address.Equals(Peer) ? _peer : throw new ArgumentException($"{address} is not bound");

    public void Dispose()
    {
        _client.Dispose();
        _peer.Dispose();
    }

    private static async Task<Socket> ListenAsync(OptionName name, IPEndPoint address, StartWait wait)
    {
        while (true)
        {
            if (TryListen(name, address) is { } socket) return socket;
            await wait.PauseAsync("for an address", $"{name.Flag} {address}: no interface of this machine has {address.Address}");
        }
    }

    private static Socket? TryListen(OptionName name, IPEndPoint address)
    {
        Socket socket = new(address.AddressFamily, SocketType.Stream, ProtocolType.Tcp);
        try
        {
            socket.Bind(address);
            socket.Listen(Backlog);
            return socket;
        }
        catch (SocketException exception)
        {
            socket.Dispose();
            if (exception.SocketErrorCode == SocketError.AddressNotAvailable) return null;
            throw new OptionException($"{name.Flag} {address}: {exception.Message}");
        }
    }
}
