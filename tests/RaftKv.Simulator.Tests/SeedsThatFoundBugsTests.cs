namespace RaftKv.Simulator.Tests;

/// <summary>Every bug that the simulator finds leaves its seed here.</summary>
/// <remarks>A seed replays its bug only while draws and events stay as they were; the rule it taught has a test of its own as well.</remarks>
[Trait("Stage", "long")]
public sealed class SeedsThatFoundBugsTests
{
    [Theory]
    [InlineData(3101, null, "a voter with an uncommitted configuration without itself did not campaign, and nobody else could win")]
    [InlineData(3049, "Sleepers", "a leader that slept was replaced and removed meanwhile, and never heard of it")]
    [InlineData(1043, "Sleepers", "a learner whose addition was truncated never heard that it was no member")]
    [InlineData(4, null, "LogTail.Cached ran past the last entry when one entry alone was over the append limit")]
    [InlineData(1952, null, "a follower far behind was read for one message at a time, and took minutes to catch up")]
    [InlineData(7092, null, "a read round waited for the answer of a voter that had left, and a leader left alone granted no read any more")]
    [InlineData(9668, null, "the same, with leases")]
    [InlineData(9411, null, "a learner had the newest log of those left, and who had the configuration in which it votes could not get its vote: nobody could win")]
    [InlineData(33, null, "a node repeated a write until its record had expired, the client blamed its own clock and wrote again with a new key")]
    [InlineData(178, null, "a node of the first release forwarded a repetition without its short window, and it was applied again")]
    [InlineData(3293, null, "after a move, a node without a replica waited a tick at each step of its search for the leader")]
    [InlineData(6595, null, "after a split, a call that had waited for a leader waited another tick before it followed a hint")]
    [InlineData(167, "PlannedChanges", "a node without a replica still took a removed node for the leader")]
    [InlineData(2579, null, "a world without faults lost a frame that a real link would have refused: it was not up yet")]
    [InlineData(1695, null, "a node of the first release that was being removed got entries of newer rules before its removal was applied")]
    [InlineData(490, null, "the oracle believed that a replica knew a leader's time, because a later leader had passed on that one's entry")]
    [InlineData(6685, null, "a node that had restarted took a frame that was made for its last life, lacked marks, and read too early")]
    [InlineData(6395, null, "a range over shards at a past revision was served by followers that had not applied an answered compaction")]
    [InlineData(154, "Disasters", "a frozen follower never applied the entries that it had gathered, and so never came to rest")]
    [InlineData(173, "Disasters", "a new shard got the id of one that only the lost nodes knew")]
    [InlineData(1719, "Disasters", "a node that had missed the switch to one sequence answered a read below a revision that others had shown")]
    public void Stays_fixed(ulong seed, string? theme, string bug)
    {
        (_, Exception? failure) = Runs.TryRun(seed, 60, null, theme is null ? null : Enum.Parse<SimTheme>(theme));
        Assert.True(failure is null, $"seed {seed} {theme} fails again ({bug}): {failure}");
    }
}
