using RaftKv.Testing.Processes;

namespace RaftKv.CommandLine;

/// <summary>Gives a command free ports of 127.0.0.1 for the servers that it starts. They come from <see cref="PortBlocks"/>.</summary>
public static class LocalPorts
{
    private const int Usage = 2;

    public static int Next() => Block(1);

    /// <inheritdoc cref="PortBlocks.Block"/>
    public static int Block(int count)
    {
        try
        {
            return PortBlocks.Block(count);
        }
        catch (InvalidOperationException exhausted)
        {
            throw new CommandException(Usage, exhausted.Message);
        }
    }
}
