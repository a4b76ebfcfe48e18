using RaftKv.Checking.Coordination;
using RaftKv.Checking.Histories;
using static RaftKv.Checking.Tests.Model.Calls;
using static RaftKv.Checking.Tests.Model.CoordinationCalls;

namespace RaftKv.Checking.Tests;

/// <summary>Every history has three acknowledged writes, at revisions 2, 4 and 6, and one of unknown outcome.</summary>
public sealed class WatchCheckerTests
{
    private static readonly WatchMessage s_a = At(2, "a");
    private static readonly WatchMessage s_bc = At(4, "b", "c");
    private static readonly WatchMessage s_d = At(6, "d");

    [Fact]
    public void Watchers_may_resume_go_back_and_see_a_write_of_unknown_outcome() =>
        AssertValid(Check(Watch(0, At(0), s_a, At(2), At(3)), Watch(3, s_bc, s_d, At(7, "x", "y")), Watch(2, s_bc)));

    [Fact]
    public void A_gap_is_convicted_within_a_stream_at_its_start_and_before_progress()
    {
        AssertInvalid(Check(Watch(0, s_a, s_d)), "gap: a watcher came to revision 6 without [\"b\"", calls: 2);
        AssertInvalid(Check(Watch(3, s_d)), "gap:");
        AssertInvalid(Check(Watch(0, s_a, At(4))), "gap:");
    }

    [Fact]
    public void What_one_watcher_saw_all_must_see() => AssertInvalid(Check(Watch(6, At(7, "x", "y")), Watch(6, At(8))), "gap:");

    [Fact]
    public void A_change_that_all_missed_shows_in_the_next_one() =>
        AssertInvalid(Check(Watch(6, new WatchMessage(8, 0, [new("x", null, Previous: 7)]))), "gap for all");

    [Fact]
    public void Duplicates_and_reorderings_are_convicted()
    {
        AssertInvalid(Check(Watch(0, s_a, s_a)), "out of order");
        AssertInvalid(Check(Watch(2, s_a)), "out of order");
        AssertInvalid(Check(Watch(0, s_bc, s_a)), "out of order");
        AssertInvalid(Check(Watch(6, At(7, "a"))), "twice");
    }

    [Fact]
    public void The_events_of_a_revision_come_together()
    {
        AssertInvalid(Check(Watch(2, At(4, "b"), At(4, "c"))), "out of order");
        AssertInvalid(Check(Watch(2, At(4, "b"))), "revision 4 differs");
        AssertInvalid(Check(Watch(6, At(7, "x"))), "torn");
    }

    [Fact]
    public void An_event_of_a_failed_write_is_convicted() =>
        AssertInvalid(Check(Write(50, 7, "z").Rejected("no-leader"), Watch(6, At(7, "z"))), "made up");

    [Fact]
    public void Too_little_is_not_valid()
    {
        AssertUnknown(WatchChecker.Check([]), "no watcher");
        AssertUnknown(Check(Watch(0, s_a), Watch(2, s_bc)), "as far as 1 of");
        AssertUnknown(Check(Watch(0, s_a, s_bc, s_d)), "resumed");
    }

    private static WatchMessage At(ulong revision, params string[] keys) =>
        new(revision, 0, [.. keys.Select(key => new WatchedChange(key, key, 0))]);

    private static CheckVerdict Check(params ClientCall[] more) =>
        WatchChecker.Check([Write(10, 2, "a"), Write(20, 4, "b", "c"), Write(30, 6, "d"), Write(40, 0, "x", "y").Unanswered(), .. more]);
}
