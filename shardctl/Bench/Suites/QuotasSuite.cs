using System.Collections.Immutable;
using System.Diagnostics;
using System.Net;
using RaftKv.Bench;
using RaftKv.Shardctl.Bench.Backups;
using RaftKv.Shardctl.Bench.Servers;

namespace RaftKv.Shardctl.Bench.Suites;

/// <summary>Measures what quotas cost a put, and how soon a quota closes and reopens.</summary>
internal static class QuotasSuite
{
    public const string Name = "quotas";
    private const int Shards = 8;
    private const double MaxSeconds = 3;

    private static readonly TimeSpan Patience = TimeSpan.FromSeconds(30);

    public static async Task<BenchOutput> RunAsync(CompareSettings settings, StepProgress progress, CancellationToken cancellation)
    {
        int quotas = Math.Min(1_000, settings.Scaled(1_000));
        await using RaftKvCluster plain = settings.NewRaftKv(Shards), limited = settings.NewRaftKv(Shards, $"{quotas}-quotas");
        BenchRounds rounds = new(settings, progress, cancellation);
        await rounds.StartAsync(plain, limited);
        using HttpClient http = new() { BaseAddress = limited.Servers[^1].Endpoint.Url };

        // Each quota covers 100 of the load's keys, so every put changes or checks a count.
        progress.Step($"setting {quotas} quotas");
        await Parallel.ForAsync(0, quotas, new ParallelOptions { MaxDegreeOfParallelism = 4, CancellationToken = cancellation }, async (i, _) =>
            await SendAsync(HttpMethod.Put, $"v1/quotas?prefix=bench-{i:D8}", """{"maxBytes":1000000000,"maxKeys":1000000}"""));
        BenchCase without = Loads.Of(plain, settings.Choice.Shapes(64)).First();
        ImmutableArray<CaseOutput> cases = await rounds.RunAsync([without, without with { Cluster = limited, ComparedWith = without }]);

        int number = 0;
        List<(double Closing, double Opening)> times = (await rounds.TurnsAsync("filling a quota", [limited], _ => CycleAsync($"flood-{number++}/")))[0];
        FigureOutput[] figures =
        [
            new("from the limit to the refusal, s", limited.Name, SpreadOutput.Of(times, static one => one.Closing)),
            new("from a delete to the next put, s", limited.Name, SpreadOutput.Of(times, static one => one.Opening)),
        ];
        return new BenchOutput(
            Name, $"puts to three nodes with {Shards} shards, with and without {quotas} quotas",
            [
                Findings.Throughput(cases[1], 0.95), Findings.AtMost(figures[0].Figure, times.Max(static one => one.Closing), MaxSeconds),
                Findings.AtMost(figures[1].Figure, times.Max(static one => one.Opening), MaxSeconds),
            ],
            cases, Figures: [.. figures]);

        // The first put reaches the limit. The later ones go to other shards, mostly, and pass until their leaders have heard of it.
        async Task<(double, double)> CycleAsync(string prefix)
        {
            await SendAsync(HttpMethod.Put, $"v1/quotas?prefix={prefix}", """{"maxKeys":1}""");
            await SendAsync(HttpMethod.Put, $"v1/kv/{prefix}first");
            double closing = await SecondsUntilAsync(prefix, passes: false);
            await BackupTools.Shardctl.RunAsync(["del", "--prefix", prefix, "--endpoints", limited.Servers[0].Endpoint.Address], cancellation);
            return (closing, await SecondsUntilAsync(prefix, passes: true));
        }

        async Task<double> SecondsUntilAsync(string prefix, bool passes)
        {
            long start = Stopwatch.GetTimestamp();
            for (int key = 0; await SendAsync(HttpMethod.Put, $"v1/kv/{prefix}{key}") != passes; key++)
                if (Stopwatch.GetElapsedTime(start) > Patience) throw new LoadException($"the quota of {prefix} has not {(passes ? "opened" : "closed")}");
            return Stopwatch.GetElapsedTime(start).TotalSeconds;
        }

        // Returns false if a quota has refused the request.
        async Task<bool> SendAsync(HttpMethod method, string target, string body = "")
        {
            using HttpRequestMessage request = new(method, target) { Content = new StringContent(body) };
            using HttpResponseMessage response = await http.SendAsync(request, cancellation);
            return response.IsSuccessStatusCode || (response.StatusCode == HttpStatusCode.InsufficientStorage
                ? false
                : throw new LoadException($"{method} /{target}: {await response.Content.ReadAsStringAsync(cancellation)}"));
        }
    }
}
