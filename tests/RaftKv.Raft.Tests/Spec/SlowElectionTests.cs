namespace RaftKv.Raft.Tests.Spec;

/// <summary>An election needs two writes in a row and two round trips. Either may outlast the election timeout.</summary>
public sealed class SlowElectionTests
{
    [Fact]
    public void A_candidate_waits_for_voters_whose_disks_are_as_slow_as_its_own()
    {
        Replica candidate = CandidateWhoseWriteIsHeld();
        candidate.TickAfter(1_500);
        candidate.PersistAll();
        candidate.TickAfter(1_800);
        candidate.Receive(Some.VoteResponse(2, 1, 6));
        Assert.Equal((Role.Leader, 6UL), (candidate.Group.Role, candidate.Term));
    }

    [Theory]
    [InlineData(50, 950)]
    [InlineData(60_000, 4_500)]
    public void A_fast_disk_prolongs_no_election_and_a_hung_one_only_by_seconds(long writeMillis, long laterMillis)
    {
        Replica candidate = CandidateWhoseWriteIsHeld();
        candidate.TickAfter(writeMillis);
        candidate.PersistAll();
        candidate.TickAfter(laterMillis);
        Assert.Equal(Role.PreCandidate, candidate.Group.Role);
    }

    [Fact]
    public void A_candidate_waits_for_two_round_trips_of_a_slow_network()
    {
        Replica candidate = Replica.Of(Some.Voters(3));
        candidate.RoundTripMillis = 1_000;
        candidate.Campaign();
        candidate.TickAfter(1_999);
        candidate.Receive(Some.VoteResponse(2, 1, 6));
        Assert.Equal(Role.Leader, candidate.Group.Role);
        candidate.TickAfter(3_999);
        Assert.Equal(Role.Leader, candidate.Group.Role);
        candidate.TickAfter(1);
        Assert.Equal(Role.Follower, candidate.Group.Role);
    }

    private static Replica CandidateWhoseWriteIsHeld()
    {
        Replica candidate = Replica.Of(Some.Voters(3));
        candidate.HoldsWrites = true;
        candidate.Campaign();
        Assert.Equal((Role.Candidate, 6UL), (candidate.Group.Role, candidate.Term));
        return candidate;
    }
}
