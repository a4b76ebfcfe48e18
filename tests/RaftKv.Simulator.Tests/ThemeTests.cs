using RaftKv.MultiRaft;

namespace RaftKv.Simulator.Tests;

/// <summary>The themes that no seed draws by itself, so that <c>make test</c> would not see them otherwise.</summary>
public sealed class ThemeTests
{
    /// <summary>A world of <see cref="SimTheme.Crowds"/> cannot be shortened, so that theme is left to the long run.</summary>
    public static TheoryData<string> Themes => [.. SimThemes.Extra.Except([SimTheme.Crowds]).Select(theme => $"{theme}")];

    [Theory]
    [MemberData(nameof(Themes))]
    public void The_first_world_keeps_every_promise(string theme) => Check(theme, seed: 1);

    [Theory, Trait("Stage", "long")]
    [MemberData(nameof(Themes))]
    public void The_first_worlds_keep_every_promise(string theme)
    {
        for (ulong seed = 1; seed <= 8; seed++)
            Check(theme, seed);
    }

    [Theory, Trait("Stage", "long")]
    [InlineData(nameof(SimTheme.Merges)), InlineData(nameof(SimTheme.Quotas)), InlineData(nameof(SimTheme.Backups))]
    public void The_first_upgrades_from_the_last_release_keep_every_promise(string theme)
    {
        ILookup<bool, SimOptions> byHold = Enumerable
            .Range(1, 1_000)
            .Select(seed => SimOptions.Draw((ulong)seed, 12_000_000, Enum.Parse<SimTheme>(theme)))
            .Where(world => world.HasRecentRelease && world.RecentVersion == Releases.Newest.Version - 1)
            .ToLookup(world => world.HoldsUpgrade);
        SimOptions[] worlds = [.. byHold[true].Take(3), .. byHold[false].Take(2)];
        Assert.Equal(5, worlds.Length);
        foreach (SimOptions world in worlds)
            Check(theme, world.Seed);
    }

    /// <summary>In this world, four of five nodes are removed while they are cut off, and all of them return.</summary>
    [Fact, Trait("Stage", "long")]
    public void Removed_nodes_that_return_keep_their_replicas_until_they_are_undrained() =>
        Check(nameof(SimTheme.Installers), seed: 42, seconds: 60);

    [Fact]
    public void Worlds_with_zones_reach_the_answers_of_neighbours_and_follower_commits_among_many_voters()
    {
        SimOptions[] worlds = [.. Enumerable.Range(1, 500).Select(seed => SimOptions.Draw((ulong)seed, 6_000_000, SimTheme.Zones))];
        ZoneCounts counts = Run(replicas: 4) + Run(replicas: 5);
        Assert.True(counts is { Reads: > 0, Writes: > 0, CommitsAmongFour: > 0, CommitsAmongFive: > 0 }, $"{counts}");

        ZoneCounts Run(int replicas) =>
            new World(worlds.First(one => one is { IsCalm: true, Nodes: 6, Spares: 0 } && one.Replicas == replicas), null).Run().Zones;
    }

    [Fact, Trait("Stage", "long")]
    public void Every_kind_of_change_overtakes_some_scans_on_workers()
    {
        WorkerScanCounts counts = default;
        for (ulong seed = 1; seed <= 4; seed++)
            counts += new World(SimOptions.Draw(seed, 30_000_000, SimTheme.Scans), null).Run().WorkerScans;
        Assert.True(counts is { Compactions: > 0, Sweeps: > 0, Splits: > 0, Merges: > 0, Closings: > 0 }, $"{counts}");
    }

    private static void Check(string theme, ulong seed, int seconds = 12)
    {
        (SimResult? result, Exception? failure) = Runs.TryRun(seed, seconds, null, Enum.Parse<SimTheme>(theme));
        Assert.True(failure is null, $"seed {seed} of {theme}, {seconds} seconds: {failure}");
        if (theme == nameof(SimTheme.Quotas) && seed == 1)
            Assert.True(result!.QuotaRefusals > 0, "No quota has refused a write.");
    }
}
