using RaftKv.MultiRaft;
using static RaftKv.Controller.Phrases;

namespace RaftKv.Controller;

/// <summary>
/// Decides which shards may merge, and follows a merge to its end. In a merge, the <i>target</i> shard absorbs the <i>source</i>, whose
/// hash range follows its own. Pure.
/// </summary>
internal static class Merges
{
    /// <summary>Returns why this cluster cannot merge any shards, or null if it can.</summary>
    public static CommandResult? RefusalOf(ClusterState state)
    {
        if (state.Version < Feature.Merges.Version)
            return CommandResult.TooEarly(state, "merges");

        if (state.DataShards <= ClusterState.MinShardsAfterMerge)
            return Refused(
                $"the cluster has {Count(state.DataShards, "shard")}, and a merge must leave {ClusterState.MinShardsAfterMerge}"
            );

        // A merge needs all shards to take their revisions from the sequencer. Since is null until they do.
        if (state.IsAdopting)
            return Refused("the shards are still adopting one sequence of revisions");
        if (state.Since is null)
            return Refused("a merge needs revisions=cluster, and this cluster has revisions=shard");
        return state.IsReopening ? Refused("the cluster has not reopened yet") : null;

        static CommandResult Refused(string why) => new(ErrorCode.ChangeRefused, why);
    }

    /// <summary>Returns the shards that own keys, in the order of their ranges.</summary>
    public static ShardStatus[] InOrder(ClusterView view) =>
        [.. view.Shards.Values.Where(static shard => !shard.Id.IsController).OrderBy(static shard => shard.Record.Range.Start)];

    /// <summary>
    /// Estimates a shard's live bytes as the smaller of two figures, each of which may be too high. The leader counts live bytes only while
    /// the shard may be near its limit, so that count does not fall when keys are deleted. The store's size does fall, but it includes
    /// history.
    /// </summary>
    public static long BytesOf(ShardStatus shard) =>
        shard.Report is { LiveBytes: > 0 } counted ? Math.Min(counted.LiveBytes, shard.Bytes) : shard.Bytes;

    /// <summary>Returns why two neighbours without open operations cannot merge now, or null if they can.</summary>
    public static string? ObstacleTo(ClusterView view, ShardStatus target, ShardStatus source)
    {
        foreach (ShardStatus shard in (ShardStatus[])[target, source])
        {
            if (shard.Report?.Epoch != shard.Record.Epoch)
                return $"shard {shard.Id.Value} has no leader that has reported its current state";

            // The leader may never have learned the release of a silent member, and so may keep the shard at an old feature level. The
            // shard would then refuse every step of the merge, including its cancellation.
            if (NodesOf(view, shard).FirstOrDefault(static node => node.Health == NodeHealth.Suspect) is { } silent)
                return $"node {silent.Name}, which has a replica of shard {shard.Id.Value}, has not reported lately";
        }

        long bytes = BytesOf(target) + BytesOf(source);
        long limit = view.State.Settings.MaxShardBytes;
        if (bytes > limit)
            return $"shards {target.Id.Value} and {source.Id.Value} take {Size(bytes)} together, and max-shard-size is {Size(limit)}";
        return TroubleOf(view, target, source, neededBytes: source.Bytes);
    }

    /// <summary>
    /// Returns an open merge in the state that its shards' reports show: done, cancelling, undone or unchanged. When it is done, the
    /// widened target is added to the change, and <see cref="ClusterState.With"/> removes the source.
    /// </summary>
    public static ClusterOperation Follow(ClusterView view, ClusterOperation operation, ClusterChange change)
    {
        Kv.ShardMerge merge = view.State.MergeOf(operation);
        ShardStatus target = view.Shards[operation.Shard];
        ShardStatus source = view.Shards[operation.Source];
        if (target.Report?.Epoch == merge.MergedEpoch)
        {
            change.Shards.Add(target.Record with { Range = merge.Joined, Epoch = merge.MergedEpoch });
            string note = operation.State == OperationState.Cancelling ? "the shards had joined before the cancellation reached them" : "";
            return operation with { State = OperationState.Done, Note = note };
        }

        // A shard leaves a cancelled merge by being released from it, which shows in its epoch. A target that has left can never absorb the
        // source. The merge is undone once the source has left too.
        bool hasTargetLeft = merge.Target.IsReleasedAt(target.Report?.Epoch ?? target.Record.Epoch);
        if (hasTargetLeft && operation.State == OperationState.Running)
        {
            string why = target.Report is { WaitsFor.Length: > 0 } report ? report.WaitsFor : "the target's leader has given it up";
            operation = operation with { State = OperationState.Cancelling, Note = why };
        }

        if (hasTargetLeft && merge.Source.IsReleasedAt(source.Report?.Epoch ?? source.Record.Epoch))
            return operation with { State = OperationState.Undone };
        if (operation.State == OperationState.Running && TroubleOf(view, target, source, neededBytes: 0) is { } trouble)
            return operation with { State = OperationState.Cancelling, Note = trouble };
        return operation;
    }

    private static IEnumerable<NodeStatus> NodesOf(ClusterView view, ShardStatus shard) =>
        shard.Record.Members.Members.Select(member => view.Nodes[member.Node]);

    /// <summary>
    /// Returns why one of the two shards needs a repair or more disk space, or null. An open merge keeps the scheduler from repairing its
    /// shards, so such trouble prevents or cancels the merge.
    /// </summary>
    /// <param name="neededBytes">The space that each node of the target must have to spare.</param>
    public static string? TroubleOf(ClusterView view, ShardStatus target, ShardStatus source, long neededBytes)
    {
        foreach (ShardStatus shard in (ShardStatus[])[target, source])
        {
            if (view.State.IsDisputed(shard.Id))
                return $"the replicas of shard {shard.Id.Value} differ";
            foreach (NodeStatus node in NodesOf(view, shard))
            {
                if (node.Health == NodeHealth.Down)
                    return $"node {node.Name}, which has a replica of shard {shard.Id.Value}, is down";
                if (node.DamagedMillis(shard.Record) is not null)
                    return $"the store of shard {shard.Id.Value} on node {node.Name} is damaged";
                long neededHere = shard.Id == target.Id ? neededBytes : 0;
                if (node.Report is not { } report || report.RoomBytes > neededHere)
                    continue;
                return report.RoomBytes <= 0
                    ? $"the disk of node {node.Name} is full"
                    : $"shard {source.Id.Value} takes {Size(neededBytes)}, and node {node.Name} has room for {Size(report.RoomBytes)}";
            }
        }

        return null;
    }
}
