using RaftKv.Contracts;
using RaftKv.Kv.Tests.StateMachine;
using RaftKv.MultiRaft;
using RaftKv.Raft;

namespace RaftKv.Kv.Tests.Routing;

/// <summary>
/// While a cluster is upgraded node by node, nodes of the first release, which speak protocol 1, get nothing from this one that they do not
/// know.
/// </summary>
public sealed class MixedClusterTests
{
    private const uint Window = 65_000;
    private const ulong Hours = 8 * 3_600_000;

    [Fact]
    public void A_leader_writes_as_the_first_release_did_until_every_member_is_upgraded()
    {
        RouterNode node = RouterNode.LeaderOfThree();
        node.Links.OlderProtocols[RouterNode.N3] = 1;
        KvRequest put = KeyedPut(node, Entries.Uuid7(node.WallMillis));
        node.Post(put);
        node.Step();
        Entry old = Appended(node);
        Assert.Equal(0, old.FeatureLevel);
        Assert.Equal((put with { IdempotencyWindowMillis = 0 }).Encode(), old.Payload.ToArray());

        node.Links.OlderProtocols[RouterNode.N3] = 3;
        node.Post(put);
        node.Step();
        Entry current = Appended(node);
        Assert.Equal(1, current.FeatureLevel);
        Assert.Equal(put.Encode(), current.Payload.ToArray());

        node.Links.OlderProtocols[RouterNode.N3] = 5;
        node.Post(put);
        node.Step();
        Assert.Equal(3, Appended(node).FeatureLevel);

        node.Links.OlderProtocols.Clear();
        node.Post(put);
        node.Step();
        Assert.Equal(Releases.Newest.Level, Appended(node).FeatureLevel);
    }

    /// <summary>The leader keeps sending entries to the removed replica until the removal is applied.</summary>
    [Fact]
    public void An_old_member_holds_the_feature_level_down_until_its_removal_is_applied()
    {
        RouterNode node = RouterNode.LeaderOfThree();
        node.Links.OlderProtocols[RouterNode.N3] = 1;
        node.Host.Worker.ProposeMembers(node.Now, node.Group.Group, MemberChange.Remove(new ReplicaId(3)));
        node.Tick();
        node.Receive(node.From(2, MessageKind.AppendResponse, 6) with { Index = node.Group.LastIndex });
        Assert.DoesNotContain(node.Group.Configuration.Members, member => member.Node == RouterNode.N3);
        Assert.Equal(0, node.Host.Worker.FeatureLevelOf(node.Group.Group));

        node.Receive(node.From(2, MessageKind.AppendResponse, 6) with { Index = node.Group.LastIndex });
        Assert.Equal(Releases.Newest.Level, node.Host.Worker.FeatureLevelOf(node.Group.Group));
    }

    /// <summary>A node that this one has not met yet may be of any release.</summary>
    [Fact]
    public void A_member_that_has_not_shaken_hands_counts_as_old()
    {
        RouterNode node = RouterNode.LeaderOfThree();
        node.Links.BootIds.Remove(RouterNode.N3);
        node.Post(KeyedPut(node, Entries.Uuid7(node.WallMillis)));
        node.Step();
        Assert.Equal(0, Appended(node).FeatureLevel);
    }

    [Fact]
    public void A_shard_that_has_reached_a_level_stays_there_whoever_is_heard()
    {
        RouterNode node = RouterNode.Alone();
        node.Put();
        Assert.Equal(Releases.Newest.Level, node.Host.Worker.FeatureLevelOf(new GroupId(1)));
        Assert.All(node.Host.Worker.Machines, machine => Assert.Equal(Releases.Newest.Level, machine.FeatureLevel));
    }

    /// <summary>The first release's state machine believes any time in a key, so this leader must not let a wrong one in.</summary>
    [Fact]
    public void A_leader_at_level_0_refuses_a_key_that_is_far_ahead_before_it_appends_it()
    {
        RouterNode node = RouterNode.LeaderOfThree();
        node.Links.OlderProtocols[RouterNode.N3] = 1;
        KvResponse refused = node.Call(KeyedPut(node, Entries.Uuid7(node.WallMillis + Hours))).Ended;
        Assert.Equal((ErrorCode.IdempotencyKeyAhead, (60_000L, (long)Hours)), (refused.Error, refused.Exceeded!.Value));
        Assert.Equal(11UL, node.Group.LastIndex.Value);
    }

    [Fact]
    public void What_is_forwarded_to_a_node_of_the_first_release_is_what_it_knows()
    {
        RouterNode node = RouterNode.FollowerOfN2();
        KvRequest put = KeyedPut(node, Entries.Uuid7(node.WallMillis));
        node.Call(put);
        Assert.Equal(put.Encode(), Assert.Single(node.TakeForwards()).Request);

        node.Links.OlderProtocols[RouterNode.N2] = 1;
        node.Call(put);
        Assert.Equal((put with { IdempotencyWindowMillis = 0 }).Encode(), Assert.Single(node.TakeForwards()).Request);
        KvResponse refused = node.Call(KeyedPut(node, Entries.Uuid7(node.WallMillis + Hours))).Ended;
        Assert.Same(ErrorCode.IdempotencyKeyAhead, refused.Error);
        Assert.Empty(node.TakeForwards());
    }

    [Theory]
    [InlineData(3)]
    [InlineData(4)]
    public void A_node_before_protocol_4_is_asked_for_the_changes_of_one_range(ushort protocol)
    {
        RouterNode node = RouterNode.FollowerOfN2();
        KeyRanges keys = KeyRanges.Covering([new(Entries.Bytes("a"), null), new(Entries.Bytes("z"), null)], maxBytes: 100);
        ChangesRequest plain = new(HashRange.Full, keys.Hull, Revision: 1, MaxBytes: 100);
        KvRequest shared = (plain with { Only = keys }).ToRequest();
        node.Links.OlderProtocols[RouterNode.N2] = protocol;
        node.Call(shared);
        for (int tick = 0; tick < 40; tick++) node.Tick(); // The leader tells no read index, so the read is forwarded.
        Assert.Equal((protocol < 4 ? plain.ToRequest() : shared).Encode(), node.TakeForwards()[0].Request);
    }

    [Theory]
    [InlineData(4, true)]
    [InlineData(4, false)]
    [InlineData(5, true)]
    public void A_node_before_protocol_5_is_not_asked_to_list_leases(ushort protocol, bool wantsLeases)
    {
        RouterNode node = RouterNode.FollowerOfN2();
        KvListRequest list = new(HashRange.Full, default, default, 0, MaxRows: 5, MaxBytes: 100) { WantsLeases = wantsLeases };
        node.Links.OlderProtocols[RouterNode.N2] = protocol;
        TestCall call = node.Call(new KvRequest(KvOperation.List, default, list.Encode()));
        for (int tick = 0; tick < 40; tick++) node.Tick(); // The leader tells no read index, so the read is forwarded.
        bool isRefused = protocol < 5 && wantsLeases;
        Assert.Equal(isRefused, node.TakeForwards().Length == 0);
        if (isRefused) Assert.Same(ErrorCode.UnknownParameter, call.Ended.Error);
    }

    [Theory]
    [InlineData(3)]
    [InlineData(4)]
    public void A_node_before_protocol_4_is_not_asked_to_measure_or_to_count_the_rest(ushort protocol)
    {
        RouterNode node = RouterNode.FollowerOfN2();
        KvListRequest plain = new(HashRange.Full, Entries.Bytes("a"), default, 0, MaxRows: 5, MaxBytes: 100, KeysOnly: true);
        KvRequest newer = new(KvOperation.EtcdList, default, (plain with { CountsRest = true, MeasureOnly = true }).Encode());
        node.Links.OlderProtocols[RouterNode.N2] = protocol;
        node.Call(newer);
        for (int tick = 0; tick < 40; tick++) node.Tick();
        Assert.Equal((protocol < 4 ? newer with { Value = plain.Encode() } : newer).Encode(), node.TakeForwards()[0].Request);
    }

    [Fact]
    public void A_node_of_the_first_release_is_answered_with_errors_that_it_knows()
    {
        RouterNode node = RouterNode.Alone();
        KvRequest put = KeyedPut(node, Entries.Uuid7(node.WallMillis + Hours));
        node.Forwarded(1, put);
        node.Links.OlderProtocols[RouterNode.N2] = 1;
        node.Forwarded(2, put);
        Assert.Equal([ErrorCode.IdempotencyKeyAhead, ErrorCode.BadIdempotencyKey], node.TakeAnswers().Select(answer => answer.Response.Error!));
    }

    /// <summary>
    /// It has no replica of a shard whose members are all upgraded, so the shard keeps short windows. But it drops the window from what it
    /// forwards. The write must not be held against the floor of long windows, which is far lower.
    /// </summary>
    [Fact]
    public void A_repetition_through_a_node_of_the_first_release_is_not_applied_after_its_short_window()
    {
        RouterNode node = RouterNode.Alone();
        KvRequest put = KeyedPut(node, Entries.Uuid7(node.WallMillis));
        Assert.Null(node.Call(put).Ended.Error);
        node.After(2 * Window * 1_000L);
        node.Links.OlderProtocols[RouterNode.N2] = 1;
        node.Forwarded(1, put with { IdempotencyWindowMillis = 0 });
        Assert.Same(ErrorCode.IdempotencyWindowPassed, Assert.Single(node.TakeAnswers()).Response.Error);
    }

    /// <summary>It knows no transaction of which one get has an error, and would show an empty value.</summary>
    [Fact]
    public void A_node_of_the_first_release_is_not_given_a_result_that_lacks_a_value()
    {
        KvResponse replay = new() { IsReplay = true, Succeeded = true, Items = [new KvResponse { IsReplay = true, Existed = true, Error = ErrorCode.RevisionCompacted, Detail = "why" }] };
        KvResponse known = replay.ForFirstRelease();
        Assert.Equal((ErrorCode.OutcomeUnknown, "it was applied, but why", true), (known.Error, known.Detail, known.Items.IsEmpty));
        Assert.Same(replay.Items[0], (replay with { IsReplay = false }).ForFirstRelease().Items[0]);
    }

    /// <summary>Only a leader says how far a key is ahead, by its own clock.</summary>
    [Fact]
    public void Another_node_may_not_say_how_far_a_key_is_ahead()
    {
        RouterNode node = RouterNode.Alone();
        node.Forwarded(1, KeyedPut(node, Entries.Uuid7(node.WallMillis)) with { KeyAheadMillis = 1 });
        Assert.Equal((11UL, 1L), (node.Group.LastIndex.Value, node.Host.Worker.DroppedFrames));
    }

    private static KvRequest KeyedPut(RouterNode node, byte[] key) => new(KvOperation.Put, node.KeyIn(1), "v"u8.ToArray(), IdempotencyKey: key) { IdempotencyWindowMillis = Window };

    private static Entry Appended(RouterNode node) => node.TakeRaftMessages().Last(message => message.Kind == MessageKind.Append && message.Entries.Length > 0).Entries.Span[^1];
}
