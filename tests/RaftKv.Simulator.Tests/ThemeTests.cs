namespace RaftKv.Simulator.Tests;

/// <summary>The themes that no seed draws by itself, so that <c>make test</c> would not see them otherwise.</summary>
public sealed class ThemeTests
{
    [Theory]
    [InlineData(nameof(SimTheme.Backups))]
    [InlineData(nameof(SimTheme.PlantedDifferences))]
    [InlineData(nameof(SimTheme.OldDisks))]
    [InlineData(nameof(SimTheme.Disasters))]
    [InlineData(nameof(SimTheme.BusyOperations))]
    public void The_first_worlds_keep_every_promise(string theme)
    {
        for (ulong seed = 1; seed <= (ulong)Effort.Of(8); seed++)
        {
            (_, Exception? failure) = Runs.TryRun(seed, seconds: 12, null, Enum.Parse<SimTheme>(theme));
            Assert.True(failure is null, $"seed {seed} of {theme}, 12 seconds: {failure}");
        }
    }
}
