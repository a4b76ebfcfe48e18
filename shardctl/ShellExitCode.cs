namespace RaftKv.Shardctl;

/// <summary>The exit codes with which a shell reports how a program has ended. <c>shardctl lock</c> uses them too.</summary>
internal static class ShellExitCode
{
    public const int CannotExecute = 126;
    public const int NoSuchProgram = 127;

    /// <summary>The number of the signal that has ended the program is added to this.</summary>
    public const int Signalled = 128;
}
