using System.Diagnostics;
using RaftKv.Bench.Costs;
using RaftKv.Bench.Native;
using RaftKv.Comparisons.Servers;

namespace RaftKv.Comparisons;

/// <summary>
/// Measures the processor time that the servers of each system spend on a call. Both are filled and warmed up at the same time, which does
/// not change what either counts, and are then measured in turns.
/// </summary>
internal sealed class CostRounds(CompareSettings settings, StepProgress progress, CancellationToken cancellation)
{
    private static readonly TimeSpan QuietPatience = TimeSpan.FromSeconds(60);
    private static readonly TimeSpan LongestRound = TimeSpan.FromSeconds(1);

    /// <summary>The servers of RaftKv, and then those of etcd if it takes part.</summary>
    private readonly List<(BenchServer Server, EtcdStore Store)[]> _systems = [];
    private readonly List<CostOutput> _costs = [];

    /// <summary>Starts the servers, lets <paramref name="steps"/> prepare and measure, and ends the servers.</summary>
    /// <returns>The costs of this run and of all earlier ones.</returns>
    public async Task<BenchOutput> RunAsync(string name, string title, Func<Task> steps, int shards = 1, int members = 1)
    {
        await using BenchCluster raftKv = settings.NewRaftKv(shards, members: members);
        await using BenchCluster? etcd = settings.NewEtcd(members);
        try
        {
            progress.Step("starting");
            foreach (BenchCluster cluster in etcd is null ? [raftKv] : (BenchCluster[])[raftKv, etcd])
            {
                await cluster.StartAsync(cancellation);
                _systems.Add([.. cluster.Servers.Select(server => (server, new EtcdStore(server.Endpoint, cancellation)))]);
            }

            await steps();
            return Report(name, title, _costs);
        }
        finally
        {
            foreach ((_, EtcdStore store) in _systems.SelectMany(system => system))
                store.Dispose();
            _systems.Clear();
        }
    }

    /// <summary>Changes both stores, and waits until their servers have come to rest.</summary>
    public async Task PrepareAsync(string what, Func<EtcdStore, Task> change)
    {
        progress.Step(what);
        await Task.WhenAll(
            _systems.Select(async system =>
            {
                await change(system[0].Store);
                await Task.WhenAll(system.Select(one => one.Server.RestAsync(QuietPatience, settings.Warn, cancellation)));
            })
        );
    }

    /// <param name="atOnce">How many calls are made at the same time. The servers take turns.</param>
    public async Task MeasureAsync(string load, Func<EtcdStore, Task> call, int atOnce = 1)
    {
        int turn = 0;
        Task WaveAsync((BenchServer Server, EtcdStore Store)[] system) =>
            Task.WhenAll(Enumerable.Range(0, atOnce).Select(_ => call(system[Interlocked.Increment(ref turn) % system.Length].Store)));
        progress.Step(load);
        await Task.WhenAll(_systems.Select(system => RepeatAsync(() => WaveAsync(system), settings.WarmUp)));
        List<double>[] micros = [.. _systems.Select(_ => new List<double>())];
        foreach ((_, (int at, var system)) in settings.Turns(_systems.Index()))
        {
            double UsedMicros() => system.Sum(one => ProcessClock.Read(one.Server.ProcessId).TotalMicroseconds);
            double before = UsedMicros();
            int waves = await RepeatAsync(() => WaveAsync(system), settings.Duration < LongestRound ? settings.Duration : LongestRound);
            micros[at].Add((UsedMicros() - before) / waves / atOnce);
        }

        _costs.Add(Summarise(load, micros[0], micros.ElementAtOrDefault(1)));
    }

    internal static CostOutput Summarise(string load, IReadOnlyList<double> raftKv, IReadOnlyList<double>? etcd) =>
        new(
            load,
            SpreadOutput.Of(raftKv, micros => micros)!,
            SpreadOutput.Of(etcd ?? [], micros => micros),
            SpreadOutput.OfRatios(raftKv, etcd ?? [], micros => micros)
        );

    internal static BenchOutput Report(string name, string title, IReadOnlyList<CostOutput> costs) =>
        new(name, $"{title}; processor time of the servers, over gRPC", Costs: [.. costs]);

    /// <summary>Calls at least once. Returns how often.</summary>
    public static async Task<int> RepeatAsync(Func<Task> call, TimeSpan duration)
    {
        int calls = 0;
        for (long start = Stopwatch.GetTimestamp(); calls == 0 || Stopwatch.GetElapsedTime(start) < duration; calls++)
            await call();
        return calls;
    }
}
