using System.Collections.Immutable;
using RaftKv.Shardctl.Bench.Servers;

namespace RaftKv.Shardctl.Bench.Suites;

/// <summary>Compares puts to a store that holds many keys with puts to one that began empty.</summary>
/// <remarks>
/// Puts to the loaded store draw from all its keys. The other store gets the usual load with its fewer keys; otherwise the rounds would
/// load it too.
/// </remarks>
internal static class LoadedSuite
{
    public const string Name = "loaded";
    private const double Goal = 0.9;

    public static async Task<BenchOutput> RunAsync(CompareSettings settings, StepProgress progress, CancellationToken cancellation)
    {
        int keys = settings.LoadedKeys;
        await using RaftKvCluster empty = settings.NewRaftKv(1, "empty");
        await using RaftKvCluster loaded = settings.NewRaftKv(1, "loaded");
        BenchRounds rounds = new(settings, progress, cancellation);
        await rounds.StartAsync(empty, loaded);
        await rounds.FillAsync(loaded, Loads.Shared(loaded.SharedProtocol, clients: 256) with { Keys = keys });
        IEnumerable<LoadShape> shapes = settings.Choice.Shapes(256);
        IEnumerable<BenchCase> toAllKeys = Loads.Of(loaded, shapes).Select(one => one with { Plan = one.Plan with { Keys = keys } });
        ImmutableArray<CaseOutput> cases = await rounds.RunAsync(SideBySide.Pair(Loads.Of(empty, shapes), toAllKeys));
        string title = $"puts to a store loaded with {keys} keys and to one that began empty, at the leader";
        return new BenchOutput(Name, title, Findings.Throughputs(cases, Goal), cases);
    }
}
