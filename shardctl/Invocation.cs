using System.CommandLine;
using RaftKv.Shardctl.Security;

namespace RaftKv.Shardctl;

/// <summary>What all parts of one run of a verb share. The parsed command line leads to it.</summary>
internal sealed class Invocation(Screen screen, ParseResult line) : InvocationConfiguration
{
    public Screen Screen => screen;

    /// <summary>Null if the command line and the environment name none. It is read once, because that may prompt or drain a pipe.</summary>
    public Login? Login => field ??= Login.Read(screen, line);

    public static Invocation Of(ParseResult line) => (Invocation)line.InvocationConfiguration;
}

internal static class InvocationExtensions
{
    extension(ParseResult line)
    {
        public Screen Screen => Invocation.Of(line).Screen;
    }
}
