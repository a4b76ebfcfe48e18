namespace RaftKv.Simulator.Tests;

/// <summary>The themes that no seed draws by itself, so that <c>make test</c> would not see them otherwise.</summary>
public sealed class ThemeTests
{
    public static TheoryData<string> Themes =>
    [
        nameof(SimTheme.Backups), nameof(SimTheme.PlantedDifferences), nameof(SimTheme.OldDisks), nameof(SimTheme.Disasters),
        nameof(SimTheme.BusyOperations), nameof(SimTheme.Installers), nameof(SimTheme.Quotas),
    ];

    [Theory]
    [MemberData(nameof(Themes))]
    public void The_first_world_keeps_every_promise(string theme) => Check(theme, seed: 1);

    [Theory, Trait("Stage", "long")]
    [MemberData(nameof(Themes))]
    [InlineData(nameof(SimTheme.ThinLinks))]
    public void The_first_worlds_keep_every_promise(string theme)
    {
        for (ulong seed = 1; seed <= 8; seed++) Check(theme, seed);
    }

    private static void Check(string theme, ulong seed)
    {
        (SimResult? result, Exception? failure) = Runs.TryRun(seed, seconds: 12, null, Enum.Parse<SimTheme>(theme));
        Assert.True(failure is null, $"seed {seed} of {theme}, 12 seconds: {failure}");
        if (theme == nameof(SimTheme.Quotas) && seed == 1) Assert.True(result!.QuotaRefusals > 0, "No quota has refused a write.");
    }
}
