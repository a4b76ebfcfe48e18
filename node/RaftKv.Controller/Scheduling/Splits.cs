namespace RaftKv.Controller;

/// <summary>Splits by size and by load.</summary>
internal static class Splits
{
    /// <summary>The split of a larger shard takes enough disk and CPU that a node works on only one at a time.</summary>
    private const long SmallShardBytes = 32 * Limits.Mebi;

    public static void Plan(Board board)
    {
        // The few hot shards go first. Many large ones could keep them waiting for long.
        foreach (BoardShard shard in board.Shards.Where(shard => shard.IsFree && IsOverLimit(board, shard)).OrderByDescending(s => s.Load))
            if (Judge(board, shard) is { Obstacle: null } cut) board.Split(shard, cut.At, cut.Reason);
    }

    public static bool IsOverLimit(Board board, BoardShard shard) => !shard.IsController && (IsLarge(board, shard) || IsHot(board, shard));

    /// <summary>For a free shard that is over a limit.</summary>
    public static Cut Judge(Board board, BoardShard shard)
    {
        if (board.View.State.HasOneShard) return No("a cluster's only shard is split only by an operator");
        if (shard.IsFreshlyMerged && shard.LiveBytes / 2 <= board.Settings.MaxShardBytes)
            return No($"an operator has merged it less than {Phrases.Time(board.PinMillis)} ago");
        if (shard.Unmet?.Lack == Lack.Turn) return No("a move comes first");
        if (shard.Voters.Any(voter => voter.Replicas >= BoardNode.MaxReplicas))
            return No($"one of its nodes has reached the limit of {BoardNode.MaxReplicas} replicas");
        if (shard.Voters.Any(voter => voter.Splits >= BoardNode.MaxSplits)) return No("one of its nodes is busy with other splits");

        // A shard of twice the limit has waited long enough: its nodes purge more slowly than clients write.
        bool takesTurns = shard.LiveBytes > SmallShardBytes && shard.LiveBytes / 2 <= board.Settings.MaxShardBytes && !IsHot(board, shard);
        if (takesTurns && Array.Find(shard.Voters, IsSplitting) is { } busy)
            return No($"{busy.Name} is still cleaning up after another split");

        ulong middle = shard.Status.Report!.MiddleHash;
        if (IsLarge(board, shard) && shard.Record.CanCutAt(middle)) return new Cut(middle, OperationReason.Size);
        if (!IsHot(board, shard)) return No("nearly all of its bytes have one hash");
        if (LoadCut.Of(shard.Status) is not { } cut) return No("its load is that of one key, or none of its keys was sampled");
        if (!CanShareLoad(board, shard)) return No("no other node has room to lead one half");
        return new Cut(cut.At, cut.IsolatesHotKey ? OperationReason.HotKey : OperationReason.Load);
    }

    private static bool IsSplitting(BoardNode node) => node.Splits > 0 || node.Status is { IsUp: true, Report.IsPurging: true };

    private static bool IsLarge(Board board, BoardShard shard) => shard.LiveBytes > board.Settings.MaxShardBytes;

    private static bool IsHot(Board board, BoardShard shard) => shard.HotMillis >= board.View.Pace.HotMillis;

    /// <summary>Half of a shard with a single voter gets another leader only if the balance moves it.</summary>
    private static bool CanShareLoad(Board board, BoardShard shard)
    {
        BoardNode leader = shard.Leader!;
        IEnumerable<BoardNode> others = shard.Voters.Length > 1
            ? shard.Voters.Where(voter => Leaders.MayLead(shard, voter))
            : board.Takers.Where(node => node.Replicas < leader.Replicas && node.HasRoomFor(shard.Bytes));
        return others.Any(node => node != leader && node.Load + (shard.Load / 2) <= 0.9 * leader.Load);
    }

    private static Cut No(string obstacle) => new(0, default, obstacle);

    /// <param name="Obstacle">Why the shard is not split now; null if it is.</param>
    public readonly record struct Cut(ulong At, OperationReason Reason, string? Obstacle = null);
}
