using System.Text.Json.Serialization;
using RaftKv.Backup;
using RaftKv.Contracts;

namespace RaftKv.Shardctl.Backup;

/// <param name="Revision">Null while shards count by themselves: <paramref name="Position"/> has theirs.</param>
internal sealed record PointOutput(DateTimeOffset Time, ulong? Revision, ClusterPosition Position)
{
    public static PointOutput Of(TimeMark mark) => new(mark.Time, mark.IsShared ? mark.Position.Highest : null, mark.Position);
}

/// <summary>backup save, and a file of list or run.</summary>
/// <param name="Keys">That the scan of a base has found.</param>
/// <param name="Bytes">Of the keys and values in it.</param>
internal sealed record FileOutput(string File, string Cluster, PointOutput Point, long Keys, long Changes, long Bytes, long FileBytes)
{
    public static FileOutput Of(SavedFile saved) => new(
        saved.Path, NodeIdentity.FormatId(saved.Index.Cluster), PointOutput.Of(saved.Index.Last), saved.Index.Keys, saved.Index.Changes,
        saved.Index.KeyBytes + saved.Index.ChangeBytes, saved.Length);
}

internal sealed record IntervalOutput(PointOutput From, PointOutput To);

internal sealed record ClusterBackupOutput(string Cluster, int Files, long FileBytes, IReadOnlyList<FileOutput> Bases, IReadOnlyList<IntervalOutput> Restorable)
{
    /// <summary>verify: how many keys exist at the newest point.</summary>
    public long? Keys { get; init; }

    /// <summary>verify --live: how many keys of the cluster are unchanged since that point, and match.</summary>
    public long? MatchingKeys { get; init; }

    public static ClusterBackupOutput Of(BackupCatalog catalog) => new(
        NodeIdentity.FormatId(catalog.Cluster), catalog.FileCount, catalog.Bytes,
        [.. catalog.Bases.Select(static file => FileOutput.Of(new SavedFile(file.Path, file.Stored.Length, file.Index)))],
        [.. catalog.Intervals().Select(static interval => new IntervalOutput(PointOutput.Of(interval.From), PointOutput.Of(interval.To)))]);
}

/// <summary>backup list and verify.</summary>
internal sealed record BackupListOutput(IReadOnlyList<ClusterBackupOutput> Clusters, IReadOnlyList<string> Problems);

[JsonConverter(typeof(AgentEventKindConverter))]
internal enum AgentEventKind
{
    Start,
    Base,
    Log,
    Progress,
    Deleted,
    Gap,
    Warning,
    Resumed,
}

internal sealed class AgentEventKindConverter() : JsonStringEnumConverter<AgentEventKind>(System.Text.Json.JsonNamingPolicy.CamelCase);

/// <summary>A line of backup run.</summary>
internal sealed record AgentEvent(AgentEventKind Event, string Message, FileOutput? Saved = null)
{
    public DateTimeOffset Time { get; } = DateTimeOffset.UtcNow;
}

[JsonSerializable(typeof(BackupListOutput))]
[JsonSerializable(typeof(AgentEvent))]
internal sealed partial class BackupJson : JsonSerializerContext
{
    public static readonly BackupJson Readable = new(OutputJson.OptionsWith(JsonIgnoreCondition.Never));
    public static readonly BackupJson OfLine = new(new(OutputJson.OptionsWith(JsonIgnoreCondition.Never)) { WriteIndented = false });
}

/// <summary>The same for people.</summary>
internal static class BackupText
{
    public static string Of(SavedFile saved) =>
        $"saved {Count(saved.Index.Keys, "key")}{(saved.Index.Changes > 0 ? $" and {Count(saved.Index.Changes, "change")}" : "")} "
        + $"at {Of(PointOutput.Of(saved.Index.Last))} to {saved.Path} ({StatusVerb.Size(saved.Length)})";

    public static void Draw(Screen screen, ClusterBackupOutput backup)
    {
        screen.Line($"cluster {backup.Cluster}: {Count(backup.Bases.Count, "base")} in {Count(backup.Files, "file")} of {StatusVerb.Size(backup.FileBytes)}", "bold");
        if (backup.Restorable.Count == 0)
        {
            screen.Line("nothing can be restored, because there is no base that can be read", "red");
            return;
        }

        screen.Table(
            ["RESTORABLE FROM", "TO", "FIRST REVISION", "LAST REVISION"],
            [.. backup.Restorable.Select(static one => (Cell[])[RestorePoint.Show(one.From.Time), RestorePoint.Show(one.To.Time), RevisionOf(one.From), RevisionOf(one.To)])]);
        if (backup.Restorable.Count > 1) screen.Line("Nothing between these rows can be restored.", "yellow");
    }

    public static string Count(long count, string noun) => $"{count} {noun}{(count == 1 ? "" : "s")}";

    private static string Of(PointOutput point) => point.Revision is { } revision ? $"revision {revision}" : "a revision for each shard";

    private static string RevisionOf(PointOutput point) => point.Revision is { } revision ? $"{revision}" : "by shard";
}
