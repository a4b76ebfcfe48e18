namespace RaftKv.Checking.Histories;

/// <summary>What one connection of a watcher delivered. It claims every change behind a revision, up to that of its last message.</summary>
/// <param name="After">The revision behind which it was asked to begin.</param>
public sealed record WatchSession(ulong After, IReadOnlyList<WatchMessage> Messages);

/// <summary>The changes of one revision. Without changes it reports progress up to that revision.</summary>
/// <param name="At">When it arrived, in microseconds of the run.</param>
public sealed record WatchMessage(ulong Revision, long At, IReadOnlyList<WatchedChange> Changes);

/// <param name="Value">Null for a delete.</param>
/// <param name="Previous">The revision of the value that it replaced, or 0 if the key was absent.</param>
public sealed record WatchedChange(string Key, string? Value, ulong Previous);
