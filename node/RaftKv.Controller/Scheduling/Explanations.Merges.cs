namespace RaftKv.Controller;

/// <content>What merges wait for.</content>
public static partial class Explanations
{
    /// <summary>Completes "waits for" for an open or planned merge-down. Returns null if its next merge can begin.</summary>
    public static string? AwaitedByMergeDown(ClusterView view, ClusterOperation mergeDown)
    {
        string[] merges =
        [
            .. view.State.Open.Where(static open => open.Kind == OperationKind.Merge)
                .Select(static open => $"shard {open.Source.Value} to merge into shard {open.Shard.Value} (operation {open.Id})"),
        ];
        if (merges.Length > 0) return string.Join(" and ", merges);
        return MergeDown.Next(view, mergeDown.ShardCount).Obstacle is { } obstacle ? $"its next merge to be possible: {obstacle}" : null;
    }
}
