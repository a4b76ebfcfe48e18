namespace RaftKv.Controller;

/// <summary>Whether the leaders gather on the sequencer's node, or why they do not.</summary>
internal enum Layout : byte
{
    /// <summary>The policy is not in force, or several shards count their own revisions.</summary>
    Balanced,

    /// <summary>The cluster's only shard is placed by <see cref="Seat"/>.</summary>
    OneShard,

    /// <summary>The sequencer's node has not reported that it leads.</summary>
    NoSequencer,
    BetterSeat,
    UnfitSequencer,

    /// <summary>The sequencer's node does not vote in every shard.</summary>
    MissingReplicas,
    SpreadByLoad,

    /// <summary>There is pressure, but it has not lasted long enough to spread the leaders.</summary>
    UnderPressure,
    Gathered,
}

/// <summary>
/// Keeps all leaders on the sequencer's node, where they get revisions without a round trip. Where that is impossible or too much for one
/// node, it leaves them to <see cref="Leaders.PlanBalance"/>. docs/internals/scheduler.md has the rules.
/// </summary>
internal static class Gathering
{
    public static void Plan(Board board)
    {
        switch (LayoutOf(board))
        {
            case Layout.Gathered:
                Gather(board);
                Leaders.PlanPriority(board, static shard => !shard.Status.IsPinned);
                break;
            case Layout.OneShard:
                Seat.TryMove(board, board.Shards[^1]);
                break;
            case Layout.BetterSeat:
                // The leaders will follow the sequencer, so spreading them in the same round would move them twice.
                if (!Seat.TryMove(board, board.Shard(GroupId.Controller))) Leaders.PlanBalance(board);
                break;
            case Layout.NoSequencer or Layout.UnderPressure:
                break;
            default:
                Leaders.PlanBalance(board);
                break;
        }
    }

    public static Layout LayoutOf(Board board)
    {
        if (!board.View.State.GathersLeaders || Seat.ShardOf(board.View.State) is not { } seat) return Layout.Balanced;
        if (!seat.IsController) return Layout.OneShard;
        BoardShard controller = board.Shard(seat);
        if (controller.Leader is not { } sequencer) return Layout.NoSequencer;
        if (Seat.BetterVoter(controller) is not null) return Layout.BetterSeat;
        if (Leaders.Unfitness(controller, sequencer) is not null) return Layout.UnfitSequencer;
        if (!Array.TrueForAll(board.Shards, shard => shard.VotesOn(sequencer))) return Layout.MissingReplicas;
        if (board.View.Spread is not null) return Layout.SpreadByLoad;
        return LeaderPressure.Of(board.View) == Pressure.None ? Layout.Gathered : Layout.UnderPressure;
    }

    /// <summary>Whether the shard's leadership should go to the sequencer's node, now or when it has settled.</summary>
    public static bool IsAway(BoardShard shard, BoardNode sequencer) =>
        shard.Leader is { } leader && leader != sequencer && !shard.Status.IsPinned && Leaders.MayLead(shard, sequencer);

    /// <summary>
    /// Returns how long a leader stays before it is gathered. The wait is short only while the sequencer is new, because a hand-over that
    /// fails holds up writes, and must not be repeated at that rate forever.
    /// </summary>
    public static long WaitMillis(Board board) =>
        Leaders.IsSettled(board, board.Shard(GroupId.Controller)) ? board.View.Pace.SettleMillis : Leaders.HandOverMillis(board.View.Pace);

    private static void Gather(Board board)
    {
        BoardShard controller = board.Shard(GroupId.Controller);
        if (controller.Status.LedMillis < Leaders.HandOverMillis(board.View.Pace)) return;
        long waitMillis = WaitMillis(board);
        foreach (BoardShard shard in board.Shards)
        {
            if (shard.IsFree && shard.Status.LedMillis >= waitMillis && IsAway(shard, controller.Leader!))
                board.TryHandOver(shard, controller.Leader!);
        }
    }
}
