using RaftKv.Contracts;
using RaftKv.Kv.Tests.StateMachine;
using static RaftKv.Kv.Tests.CrossShard.PlanRig;

namespace RaftKv.Kv.Tests.CrossShard;

public sealed class TicketCacheTests
{
    private const long LeaseInShard1 = 7;
    private const ulong Owner = 100;

    private readonly PlanRig _rig = new();

    [Fact]
    public void A_key_in_the_shard_of_its_lease_needs_no_ticket() => Assert.Empty(ResultOf(Get(KeyIn(1))));

    [Fact]
    public void A_ticket_is_reused_until_a_shard_refuses_it()
    {
        Get(KeyIn(2));
        Admit(revision: 20);
        Assert.Equal(20UL, Assert.Single(ResultOf(Get(KeyIn(2)))).Number);
        var refreshed = Get(KeyIn(2), mustRefresh: true);
        Admit(revision: 30);
        Assert.Equal(30UL, Assert.Single(ResultOf(refreshed)).Number);
    }

    [Fact]
    public void A_key_outside_the_hash_ranges_of_the_cached_ticket_needs_a_new_one()
    {
        _rig.SplitShard2();
        Get(KeyIn(2));
        Admit(revision: 20);
        Get(KeyIn(3));
        _rig.Expect(KvOperation.Admit, 1);
    }

    [Fact]
    public void A_ticket_covers_the_other_keys_of_its_shard()
    {
        Get(KeyIn(2));
        ulong spread = LeaseTicket.Decode(_rig.Expect(KvOperation.Admit, 1).Request.Value).Spread;
        Assert.Equal(ulong.MaxValue << 32, spread);
    }

    [Theory]
    [InlineData(0UL, 1UL << 59, 0b11UL)]
    [InlineData(1UL, 1UL << 60, 0b1110UL)]
    [InlineData(0UL, (1UL << 60) - 1, 0b111UL)]
    [InlineData(1UL, 2UL, 0UL)]
    public void A_shards_bits_leave_out_those_that_it_shares_with_a_neighbour(ulong start, ulong end, ulong bits) =>
        Assert.Equal(bits, LeaseSpread.Within(new HashRange(start, end)));

    [Fact]
    public void Another_user_cannot_use_the_owners_cached_ticket()
    {
        Get(KeyIn(2));
        Admit(revision: 20);
        var tickets = Get(KeyIn(2), user: Owner + 1);
        Admit(revision: 30);
        Assert.Equal(ErrorCode.PermissionDenied, Assert.Throws<PlanFailedException>(() => ResultOf(tickets)).Answer.Error);
    }

    [Theory]
    [InlineData(Owner, true)]
    [InlineData(Owner + 1, false)]
    public void A_ticket_tells_the_owners_revoke_which_shards_it_needs(ulong user, bool isTold)
    {
        Get(KeyIn(2));
        Admit(revision: 20);
        ulong bit = LeaseSpread.BitOf(KeyHash.Of(Entries.Bytes(KeyIn(2))));
        Assert.Equal(isTold ? bit : 0, bit & _rig.Coordinator.Tickets.TakeSpreadOf(LeaseName.Of(LeaseInShard1), user));
        Assert.Equal(0UL, _rig.Coordinator.Tickets.TakeSpreadOf(LeaseName.Of(LeaseInShard1), Owner));
    }

    [Fact]
    public void An_unknown_admit_is_reported_as_a_write_that_was_not_applied()
    {
        var tickets = Get(KeyIn(2));
        _rig.Expect(KvOperation.Admit, 1).Fail(ErrorCode.OutcomeUnknown);
        Assert.Equal(ErrorCode.Deadline, Assert.Throws<PlanFailedException>(() => ResultOf(tickets)).Answer.Error);
    }

    [Fact]
    public void A_ticket_is_fetched_only_when_the_admission_window_has_room()
    {
        PlanRig rig = new(maxWindowSteps: 1);
        foreach (long lease in (long[])[LeaseInShard1, LeaseInShard1 + 1])
            rig.Offer(new KvRequest(KvOperation.Put, Entries.Bytes(KeyIn(2))) { Lease = lease });
        rig.Expect(KvOperation.Admit, 1).Fail(ErrorCode.NoLeader);
        rig.Expect(KvOperation.Admit, 1);
    }

    [Fact]
    public void A_finish_names_a_ticket_only_if_its_own_attempt_has_fetched_it()
    {
        KvRequest put = new(KvOperation.Put, Entries.Bytes(KeyIn(2))) { Lease = LeaseInShard1, User = Owner };
        _rig.Offer(put);
        Admit(revision: 20);
        SentCall first = _rig.Expect(KvOperation.Finish, 2);
        Assert.Equal(20UL, first.Call.StepRevision);

        first.Refuse(new Conflict(ConflictKind.Locked));
        _rig.PassBackoff();
        Assert.Equal(0UL, _rig.Expect(KvOperation.Finish, 2).Call.StepRevision);
    }

    private Pending<List<LeaseTicket>> Get(string key, bool mustRefresh = false, ulong user = Owner)
    {
        UsedRange put = new(new EtcdRange(Entries.Bytes(key), null), KeyUse.Put, LeaseInShard1);
        return _rig.Coordinator.Tickets.GetAsync(_rig.NewCalls(), [put], mustRefresh, user);
    }

    private void Admit(ulong revision)
    {
        SentCall admit = _rig.Expect(KvOperation.Admit, 1);
        LeaseAnswer lease = new([new(LeaseInShard1, 1, 1, Owner)], []) { Spread = LeaseTicket.Decode(admit.Request.Value).Spread };
        admit.Answer(new KvResponse { Revision = revision, Value = lease.Encode() });
    }
}
