using RaftKv.Contracts;
using RaftKv.MultiRaft.Ports;
using RaftKv.MultiRaft.Wire;
using RaftKv.Raft;

namespace RaftKv.Kv.Tests.Routing;

/// <summary>A write that cannot be repeated does not wait for its deadline, wherever its request or its answer gets lost.</summary>
public sealed class LostAnswerTests
{
    private const long Minute = 60_000_000;

    [Theory]
    [InlineData(SendStatus.Unreachable)]
    [InlineData(SendStatus.Full)]
    public void An_answer_waits_until_there_is_a_way_back(SendStatus why)
    {
        RouterNode leader = RouterNode.Alone();
        leader.Links.Down[RouterNode.N2] = why;
        leader.Forwarded(1, Put(leader));
        leader.Tick();
        Inquire(leader, 1);
        leader.Links.Down.Clear();
        leader.Tick();
        leader.Tick();
        Assert.Null(Assert.Single(leader.TakeAnswers()).Response.Error);
        Assert.False(leader.Router.HasCalls);
    }

    [Fact]
    public void Answers_that_wait_are_bounded_in_bytes_and_in_time()
    {
        RouterNode leader = RouterNode.Alone(router: options => options with { Pool = new(16 * Limits.Mebi) });
        leader.Links.Down[RouterNode.N2] = SendStatus.Unreachable;
        KvRequest refused = Put(leader) with { Value = new byte[Limits.Mebi - 1_000], Condition = KvCondition.RevisionIs, Revision = 99 };
        for (ulong number = 1; number <= 20; number++)
            leader.Forwarded(number, refused);
        leader.Tick();
        leader.Links.Down.Clear();
        leader.Tick();
        SentAnswer[] answers = leader.TakeAnswers();
        Assert.Equal(20, answers.Length);
        Assert.InRange(answers.Count(answer => answer.Response.Conflict?.Kind != ConflictKind.PeerFull), 9, 14);

        leader.Links.Down[RouterNode.N2] = SendStatus.Unreachable;
        leader.Forwarded(71, Put(leader));
        leader.After(1_000_000);
        Assert.False(leader.Router.HasCalls);
    }

    [Fact]
    public void The_answer_to_a_write_is_not_lost_behind_a_frame_that_fills_the_inbox()
    {
        RouterNode node = RouterNode.FollowerOfN2();
        TestCall put = node.Put();
        node.Host.Worker.OnFrame(RouterNode.N2, FrameKind.Answer, new byte[64 * Limits.Mebi]);
        node.Answered(RouterNode.N2, 1, KvResponse.Fail(ErrorCode.OutOfSpace, "the disk is full", "n2"));
        Assert.Same(ErrorCode.OutOfSpace, put.Ended.Error);
    }

    [Fact]
    public void A_request_that_is_asked_about_before_it_arrives_never_runs()
    {
        RouterNode leader = RouterNode.Alone();
        Inquire(leader, 1);
        Assert.Same(ErrorCode.NoLeader, Assert.Single(leader.TakeAnswers()).Response.Error);
        leader.Forwarded(1, Put(leader));
        Assert.False(leader.Get().Ended.Existed);
    }

    [Fact]
    public void An_inquiry_gets_no_reply_while_the_write_is_under_way_and_unknown_when_the_answer_has_left()
    {
        RouterNode leader = RouterNode.LeaderOfThree();
        leader.Forwarded(1, Put(leader));
        Inquire(leader, 1);
        Assert.Empty(leader.TakeAnswers());
        leader.Receive(leader.From(2, MessageKind.AppendResponse, 6) with { Index = new LogIndex(12) });
        Assert.Null(Assert.Single(leader.TakeAnswers()).Response.Error);
        Inquire(leader, 1);
        Assert.Same(ErrorCode.OutcomeUnknown, Assert.Single(leader.TakeAnswers()).Response.Error);
    }

    [Fact]
    public void The_origin_inquires_twice_a_second()
    {
        RouterNode node = RouterNode.FollowerOfN2();
        node.Put(deadlineMicros: Minute);
        for (int i = 0; i < 30; i++)
            node.Tick();
        Assert.Equal(Enumerable.Repeat(Body(RouterNode.BootId, RouterNode.BootOf(RouterNode.N2), 1), 3), Inquiries(node));
    }

    [Fact]
    public void A_slow_leader_gets_only_so_many_inquiries_at_once()
    {
        RouterNode node = RouterNode.FollowerOfN2();
        for (int i = 0; i < 300; i++)
            node.Put(deadlineMicros: Minute);
        node.After(500_000);
        Assert.Equal(256, Inquiries(node).Length);
        node.Tick();
        Assert.Equal(44, Inquiries(node).Length);
    }

    [Fact]
    public void A_write_is_unknown_when_its_leader_has_restarted_although_that_node_leads_again()
    {
        RouterNode node = RouterNode.FollowerOfN2();
        TestCall put = node.Put(deadlineMicros: Minute);
        node.Links.BootIds[RouterNode.N2]++;
        node.After(500_000);
        Assert.Same(ErrorCode.OutcomeUnknown, put.Ended.Error);
    }

    [Fact]
    public void A_node_without_a_replica_waits_only_while_the_leaders_node_is_alive()
    {
        RouterNode node = RouterNode.WithoutShard2(RouterNode.N2);
        TestCall put = node.Put(shard: 2, deadlineMicros: Minute);
        node.HearFromN2();
        node.After(10_000_000);
        Assert.Null(put.Response);
        RouterNode unheard = RouterNode.WithoutShard2(RouterNode.N2);
        put = unheard.Put(shard: 2, deadlineMicros: Minute);
        unheard.After(2_000_000);
        Assert.Same(ErrorCode.OutcomeUnknown, put.Ended.Error);
    }

    [Fact]
    public void Writes_beyond_the_end_of_the_new_leaders_log_go_to_that_leader()
    {
        RouterNode node = RouterNode.LeaderOfThree();
        for (int i = 0; i < 3; i++)
            node.Put(deadlineMicros: Minute);
        node.IsReplacedByN2(term: 7, index: 12, previousTerm: 6);
        Assert.Equal(3, node.TakeForwards().Length);
    }

    private static KvRequest Put(RouterNode node) => new(KvOperation.Put, node.KeyIn(1), "v"u8.ToArray());

    private static byte[][] Inquiries(RouterNode node) =>
        [.. node.Links.Take().Where(frame => frame.Kind == FrameKind.Inquiry).Select(frame => frame.Body)];

    private static byte[] Body(ulong originBoot, ulong addresseeBoot, ulong number) =>
        [1, .. BitConverter.GetBytes(originBoot), .. BitConverter.GetBytes(addresseeBoot), .. BitConverter.GetBytes(number)];

    private static void Inquire(RouterNode leader, ulong number) =>
        leader.Deliver(RouterNode.N2, FrameKind.Inquiry, Body(RouterNode.BootOf(RouterNode.N2), RouterNode.BootId, number));
}
