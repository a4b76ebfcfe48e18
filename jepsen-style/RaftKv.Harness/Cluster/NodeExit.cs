namespace RaftKv.Harness.Cluster;

/// <summary>
/// How a node's process ended: its own exit code (docs/reference/shardctl.md), or <see cref="Signal"/> plus the number of the signal that
/// ended it.
/// </summary>
internal static class NodeExit
{
    /// <summary>The contents of its directory do not allow it to start or to go on.</summary>
    public const int Refused = 1;

    /// <summary>An option is wrong, or the directory cannot be used.</summary>
    public const int Usage = 2;

    /// <summary>A disk or an invariant failed while it ran.</summary>
    public const int Failed = 86;

    public const int Signal = 128;
    public const int Aborted = Signal + 6;
    public const int Killed = Signal + 9;
    public const int Terminated = Signal + 15;

    /// <summary>The exit codes that <see cref="IsOfDisk"/> accepts, in words.</summary>
    public const string OfDisk = "exit code 86, or 1 or 2 while it starts";

    /// <summary>
    /// Whether a node ends so when its disk fails. A fault may hit a node that has just started and is still opening its files.
    /// </summary>
    public static bool IsOfDisk(int? exitCode) => exitCode is Failed or Refused or Usage;
}
