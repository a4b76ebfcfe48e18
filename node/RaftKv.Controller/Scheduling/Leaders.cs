namespace RaftKv.Controller;

/// <summary>Moves leaderships: off nodes that are being emptied, to the highest priority, by load, and then by count.</summary>
internal static class Leaders
{
    /// <summary>A follower may lack so many entries, and those of a tenth of a second. Under load some are always in flight.</summary>
    private const long MaxLagEntries = 64;

    /// <summary>After so long, both nodes of a hand-over have reported it.</summary>
    public static long HandOverMillis(Pace pace) => 3 * pace.RoundMillis;

    public static void PlanDrains(Board board)
    {
        if (!Array.Exists(board.Nodes, node => node.IsLeaving)) return;
        foreach (BoardShard shard in board.Shards)
        {
            if (shard is { IsFree: true, Leader.IsLeaving: true } && shard.Status.LedMillis >= HandOverMillis(board.View.Pace))
                TryHandOver(board, shard, static (_, _, _) => true, static node => (node.Leaders, node.Load));
        }
    }

    public static void PlanBalance(Board board)
    {
        if (Array.Exists(board.Takers, node => node.Priority != board.Takers[0].Priority))
            Pass(board, static (_, shard, to) => to.Priority > shard.Leader!.Priority, static node => (node.Leaders, node.Load));
        if (Array.Exists(board.Takers, node => node.Load > QuietLoad(board)))
            Pass(board, EvensLoad, static node => (node.Load, node.Leaders));
        Pass(board, EvensCount, static node => (node.Leaders, node.Load));
    }

    public static bool IsSettled(Board board, BoardShard shard) => shard.Status.LedMillis >= board.View.Pace.SettleMillis;

    public static bool MayLead(BoardShard shard, BoardNode voter) => Obstacle(shard, voter) is null;

    /// <summary>Why the voter is not given the leadership; null if it may be.</summary>
    public static string? Obstacle(BoardShard shard, BoardNode voter)
    {
        if (Unfitness(shard, voter) is { } unfit) return unfit;
        if (shard.Voters.Any(other => other.Priority > voter.Priority && Unfitness(shard, other) is null))
            return "another voter has a higher election priority";
        ulong allowed = (ulong)(MaxLagEntries + (shard.Status.Loads.Sum(load => load.Writes) / 10));
        return shard.Status.Report!.Lags.Any(lag => lag.Node == voter.Id && lag.Entries > allowed) ? "its replica lags" : null;
    }

    private static string? Unfitness(BoardShard shard, BoardNode voter)
    {
        if (!shard.IsHealthyOn(voter)) return "its replica is not healthy";
        if (voter.IsLeaving) return "it is being emptied";
        return voter.Status.Report!.RoomBytes <= 0 ? "its disk has no room" : null;
    }

    /// <summary>A difference of so few requests a second is not worth a hand-over: 500 with the default settings.</summary>
    private static double QuietLoad(Board board) => board.Settings.SplitLoad / 40.0;

    /// <summary>A shard with less load does not relieve this node noticeably.</summary>
    private static double NotableLoad(BoardNode node) => (double)node.Load / Math.Max(50, node.Leaders);

    /// <summary>What stays behind must clearly exceed the target's load. Loads are samples of one round, so the margin is wide.</summary>
    private static bool EvensLoad(Board board, BoardShard shard, BoardNode to)
    {
        BoardNode from = shard.Leader!;
        return from.Load - shard.Load - to.Load > Math.Max(QuietLoad(board), (from.Load / 5.0) + (shard.Load / 3.0))
            && shard.Load >= NotableLoad(from);
    }

    /// <summary>It must not give <see cref="EvensLoad"/> a reason to move the leadership back.</summary>
    private static bool EvensCount(Board board, BoardShard shard, BoardNode to)
    {
        BoardNode from = shard.Leader!;
        return from.Leaders - to.Leaders > Math.Max(1, ReplicaBalance.Margin * to.Leaders)
            && (to.Load + shard.Load <= Math.Max(from.Load, QuietLoad(board) / 2) || 4 * shard.Load <= NotableLoad(to));
    }

    /// <summary>The node with the highest level gives away one leadership at a time, that of its busiest shard that qualifies.</summary>
    private static void Pass(Board board, Func<Board, BoardShard, BoardNode, bool> gains, Func<BoardNode, (long, long)> level)
    {
        Func<Board, BoardShard, BoardNode, bool> qualifies = (_, shard, to) => !to.IsInFlux && gains(board, shard, to);
        PriorityQueue<int, (long, int)> sources = new(board.Takers.Select((node, i) => (i, (-level(node).Item1, i))));
        while (sources.TryDequeue(out int index, out _))
        {
            BoardNode from = board.Takers[index];
            if (from.IsInFlux) continue;
            (BoardShard Shard, BoardNode To)? best = null;
            foreach (BoardShard shard in from.Led)
            {
                if (!shard.IsFree || shard.Load <= best?.Shard.Load) continue;
                if (Successor(board, shard, qualifies, level) is { } to && IsSettled(board, shard)) best = (shard, to);
            }

            if (best is not { } chosen) continue;
            board.HandOver(chosen.Shard, chosen.To);
            sources.Enqueue(index, (-level(from).Item1, index));
        }
    }

    private static void TryHandOver(
        Board board, BoardShard shard, Func<Board, BoardShard, BoardNode, bool> gains, Func<BoardNode, (long, long)> level)
    {
        if (Successor(board, shard, gains, level) is { } to) board.HandOver(shard, to);
    }

    private static BoardNode? Successor(
        Board board, BoardShard shard, Func<Board, BoardShard, BoardNode, bool> gains, Func<BoardNode, (long, long)> level)
    {
        if (shard.Leader!.HandOvers >= BoardNode.MaxHandOvers) return null;
        BoardNode? best = null;
        foreach (BoardNode voter in shard.Voters)
        {
            if (voter == shard.Leader || !gains(board, shard, voter) || !MayLead(shard, voter)) continue;
            if (best is null || level(voter).CompareTo(level(best)) < 0) best = voter;
        }

        return best?.HandOvers < BoardNode.MaxHandOvers ? best : null;
    }
}
