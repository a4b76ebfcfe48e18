using RaftKv.Contracts;

namespace RaftKv.Kv;

/// <summary>What a watcher wants to hear of.</summary>
public sealed record WatchQuery(EtcdRange Keys)
{
    public bool SkipsPuts { get; init; }

    public bool SkipsDeletes { get; init; }

    public bool WantsPrevious { get; init; }

    /// <summary>It gets progress at each <see cref="WatchStream.TellProgress"/>.</summary>
    public bool WantsProgress { get; init; }

    /// <summary>It is cancelled when this node cannot reach the shard's majority. Other watchers wait.</summary>
    public bool NeedsLeader { get; init; }

    public bool Matches(WatchEvent change) => !(change.IsDelete ? SkipsDeletes : SkipsPuts) && Keys.Contains(change.Key.Span);
}

/// <summary>What a watcher is told: whole revisions of events, or without any that it has them all up to a revision, or its end.</summary>
/// <param name="Id">Of the watcher, or <see cref="AllWatchers"/>.</param>
/// <param name="Revision">The watcher has every event up to here, and none behind it.</param>
public sealed record WatchNote(long Id, ulong Revision, IReadOnlyList<WatchEvent> Events)
{
    public const long AllWatchers = -1;

    public bool WantsPrevious { get; init; }

    /// <summary>Not null: it is the watcher's last note.</summary>
    public WatchEnd? End { get; init; }
}

/// <summary>Why a watcher is cancelled.</summary>
/// <param name="ResumeAt">The revision to go on from. After a compaction it is the oldest one kept, and events before it are lost.</param>
public sealed record WatchEnd(ErrorCode Error, string Detail, ulong ResumeAt)
{
    public static WatchEnd Compacted(ulong wanted, ulong oldest) =>
        new(ErrorCode.RevisionCompacted, ShardAnswers.Compacted(wanted, oldest), oldest);

    internal static WatchEnd Split(ulong next) =>
        new(ErrorCode.SpansShards, "the only shard was split: watch one key, or keys that begin with the same {tag}", next);
}
