using System.Collections.Immutable;
using RaftKv.Shardctl.Bench.Servers;

namespace RaftKv.Shardctl.Bench.Suites;

/// <summary>
/// Compares puts to 64 shards with puts to one. In both cases clients are connected to all nodes, which forward the puts.
/// </summary>
internal static class ShardsSuite
{
    public const string Name = "shards";
    private const int Clients = 256;
    private const int Shards = 64;

    /// <summary>Raft costs by the batch, and 256 clients leave each of 64 shards at most 4 puts for one.</summary>
    public const double Goal = 0.6;

    public static async Task<BenchOutput> RunAsync(CompareSettings settings, StepProgress progress, CancellationToken cancellation)
    {
        await using RaftKvCluster one = settings.NewRaftKv(1, "1 shard");
        await using RaftKvCluster many = settings.NewRaftKv(Shards, $"{Shards} shards");
        BenchRounds rounds = new(settings, progress, cancellation);
        await rounds.StartAsync(one, many);
        ImmutableArray<CaseOutput> cases = await rounds.RunAsync(SideBySide.Pair(CasesOf(one), CasesOf(many)));
        return new BenchOutput(Name, $"puts to {Shards} shards and to one, clients at all nodes", Findings.Throughputs(cases, Goal), cases);

        IEnumerable<BenchCase> CasesOf(BenchCluster cluster) => Loads.Spread(cluster, settings.Choice.Shapes(Clients));
    }
}
