using System.Net.Sockets;
using System.Runtime.InteropServices;

namespace RaftKv.Node.Sockets;

/// <summary>The kernel's receive buffer of one TCP socket. An option that the kernel or a sandbox lacks is ignored.</summary>
internal sealed class ReceiveBuffer(Socket socket)
{
    private const int SolSocket = 1, SoRcvBuf = 8, SoBufLock = 72, RcvBufLock = 2;
    private const int TcpInfo = 11, MinRttOffset = 148;

    private readonly int _initialBytes = Read(socket, SolSocket, SoRcvBuf) ?? 0;
    private bool _isLocked;

    /// <summary>A locked buffer does not grow. Before Linux 5.14 only setting its size locks it, and nothing unlocks it.</summary>
    public bool IsLocked
    {
        get => _isLocked;
        set
        {
            if (value != _isLocked && !TrySet(SoBufLock, value ? RcvBufLock : 0) && value) Resize(_initialBytes + MeasureGrowth());
            _isLocked = value;
        }
    }

    /// <summary>The shortest round trip that the kernel has seen. A client counts as distant if that is not known.</summary>
    public long RoundTripMicros => (uint)(Read(socket, (int)SocketOptionLevel.Tcp, TcpInfo, MinRttOffset) ?? -1);

    public int MeasureGrowth() => Math.Max(0, (Read(socket, SolSocket, SoRcvBuf) ?? 0) - _initialBytes);

    /// <summary>Locks the buffer at its initial size, unless it holds data.</summary>
    public void ShrinkIfEmpty()
    {
        if (socket.Available == 0) Resize(_initialBytes);
    }

    private static int? Read(Socket socket, int level, int option, int offset = 0)
    {
        Span<byte> value = stackalloc byte[offset + sizeof(int)];
        try
        {
            return socket.GetRawSocketOption(level, option, value) == value.Length ? MemoryMarshal.Read<int>(value[offset..]) : null;
        }
        catch (SocketException)
        {
            return null;
        }
    }

    /// <summary>The kernel doubles the size that it is given.</summary>
    private void Resize(int bytes) => _isLocked |= bytes > 0 && TrySet(SoRcvBuf, bytes / 2);

    private bool TrySet(int option, int value)
    {
        try
        {
            socket.SetRawSocketOption(SolSocket, option, BitConverter.GetBytes(value));
            return true;
        }
        catch (SocketException)
        {
            return false;
        }
    }
}
