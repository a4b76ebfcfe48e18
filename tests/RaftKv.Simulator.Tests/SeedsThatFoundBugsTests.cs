namespace RaftKv.Simulator.Tests;

/// <summary>The seeds of old bugs whose rule has no scripted test yet. Replace a row by such a test, and add none.</summary>
/// <remarks>A seed replays its bug only while all draws and events stay as they were, so a row that passes proves little.</remarks>
[Trait("Stage", "long")]
public sealed class SeedsThatFoundBugsTests
{
    [Theory]
    [InlineData(1952, null, "a follower far behind was read for one message at a time, and took minutes to catch up")]
    [InlineData(33, null, "a node repeated a write until its record had expired, the client blamed its own clock and wrote again with a new key")]
    [InlineData(2579, null, "a world without faults lost a frame that a real link would have refused: it was not up yet")]
    [InlineData(1695, null, "a node of the first release that was being removed got entries of newer rules before its removal was applied")]
    [InlineData(490, null, "the oracle believed that a replica knew a leader's time, because a later leader had passed on that one's entry")]
    public void Stays_fixed(ulong seed, string? theme, string bug)
    {
        (_, Exception? failure) = Runs.TryRun(seed, 60, null, theme is null ? null : Enum.Parse<SimTheme>(theme));
        Assert.True(failure is null, $"seed {seed} {theme} fails again ({bug}): {failure}");
    }
}
