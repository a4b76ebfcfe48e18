using System.Net.Sockets;
using RaftKv.Testing.Processes;

namespace RaftKv.TestSupport.Nodes;

/// <summary>Gives tests the ports of <see cref="PortBlocks"/>. No port is given twice, so every process gets its ports here.</summary>
public static class FreePorts
{
    public const int BlockSize = PortBlocks.BlockSize;

    public static int Next() => PortBlocks.Next();

    /// <inheritdoc cref="PortBlocks.Block"/>
    public static int Block(int count) => PortBlocks.Block(count);

    /// <inheritdoc cref="PortBlocks.BlockOf"/>
    public static int BlockOf(int port) => PortBlocks.BlockOf(port);

    /// <inheritdoc cref="PortBlocks.TryClaim"/>
    public static TcpListener? TryClaim(int block) => PortBlocks.TryClaim(block);
}
