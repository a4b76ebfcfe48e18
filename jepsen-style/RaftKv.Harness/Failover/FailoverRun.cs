using System.Diagnostics;
using System.Globalization;
using RaftKv.Bench;
using RaftKv.Harness.Cluster;
using RaftKv.Harness.Plans;

namespace RaftKv.Harness.Failover;

/// <summary>The settings of a failover benchmark.</summary>
/// <param name="Repetitions">The number for each fault and system.</param>
/// <param name="IsHttp1">Whether clients speak HTTP/1.1 to RaftKv, and not HTTP/2 as they do to etcd.</param>
internal sealed record FailoverSettings(
    IReadOnlyList<string> Faults, int Repetitions, int Shards, bool IsHttp1, int Seed, Comparison Comparison);

/// <summary>A repetition failed at every attempt. The message says why.</summary>
internal sealed class FailoverFailedException(string message) : Exception(message);

/// <summary>Makes the missing repetitions. The clusters of all systems run side by side, but only one at a time gets writes.</summary>
/// <param name="progress">Is told about each step.</param>
internal sealed class FailoverRun(FailoverSettings settings, StepProgress progress) : IAsyncDisposable
{
    private const int Tries = 3;

    /// <summary>New clusters are started after this many repetitions, so that they hold little data.</summary>
    private const int RepetitionsPerCluster = 25;
    private readonly Dictionary<string, FailoverCluster> _clusters = [];
    private readonly Stopwatch _watch = Stopwatch.StartNew();
    private int _made;

    /// <summary>Returns all results, also those of earlier starts. Throws <see cref="FailoverFailedException"/>.</summary>
    public async Task<IReadOnlyList<FailoverResult>> RunAsync(CancellationToken stop)
    {
        PlannedRepetition[] plan = [.. FailoverPlan.Of(settings.Faults, settings.Repetitions, settings.Comparison.Systems)];
        string build = settings.Comparison.Build;
        var done = FailoverPlan.ReadDone(settings.Comparison.ResultsFile, build, settings.Shards, settings.IsHttp1);
        PlannedRepetition[] missing = [.. plan.Where(planned => !done.ContainsKey(planned))];
        if (missing.Length < plan.Length)
            progress.Step($"{plan.Length - missing.Length} of {plan.Length} repetitions of build {build} were made before");
        foreach (var life in missing.GroupBy(planned => (planned.Fault, Life: (planned.Number - 1) / RepetitionsPerCluster)))
        {
            string directory = Path.Combine(settings.Comparison.Directory, $"{life.Key.Fault}-{life.Key.Life + 1}");
            foreach (PlannedRepetition planned in life)
            {
                FailoverResult result = await MakeAsync(planned, directory, stop);
                FailoverPlan.Append(settings.Comparison.ResultsFile, result);
                done[planned] = result;
                _made++;
                progress.Step(Line(result, missing.Length));
            }

            await EndClustersAsync();
        }

        return [.. plan.Select(planned => done[planned])];
    }

    public async ValueTask DisposeAsync() => await EndClustersAsync();

    private async Task<FailoverResult> MakeAsync(PlannedRepetition planned, string directory, CancellationToken stop)
    {
        for (int tried = 1; ; tried++)
        {
            string why;
            try
            {
                FailoverCluster cluster = await ClusterAsync(planned, directory, stop);
                string leader = (await cluster.SettledAsync(stop)).Leader.Name;
                Measured measured = await new Repetition(cluster, LeaderFault.Make(planned.Fault), Seeds.Of(settings.Seed, planned.Number, tried)).RunAsync(stop);
                if (measured.Bite.HasBitten)
                {
                    return new FailoverResult(
                        settings.Comparison.Build, planned.Fault, planned.System, settings.Shards, settings.IsHttp1, planned.Number,
                        measured.StruckAt, measured.Bite.Target, measured.LeaderAfter, measured.GapMillis, measured.GapStartMillis,
                        measured.QuietGapMillis, measured.Acknowledged, measured.Refused, measured.Unknown, measured.Bite.Evidence);
                }

                why = $"it did not bite {leader}: {string.Join(", ", measured.Bite.Evidence.Select(count => $"{count.Key} {count.Value}"))}";
            }
            catch (Exception failure) when (failure is NodeDiedException or ToolFailedException)
            {
                why = failure.Message;
                await EndClustersAsync();
            }

            string what = $"{planned.Fault} {planned.Number} of {planned.System}: {why}";
            if (tried == Tries) throw new FailoverFailedException(what);
            progress.Step($"{what}; once more");
        }
    }

    private async Task<FailoverCluster> ClusterAsync(PlannedRepetition planned, string directory, CancellationToken stop)
    {
        if (_clusters.TryGetValue(planned.System, out FailoverCluster? running)) return running;
        progress.Step($"starting {planned.System}");
        ClusterShape shape = new(Members: 3, settings.Shards, LeaderFault.NeedsImages(planned.Fault));
        LoadProtocol protocol = settings.IsHttp1 ? LoadProtocol.RaftKvHttp1 : LoadProtocol.RaftKvHttp2;
        int seed = Seeds.Of(settings.Seed, planned.Number);
        return _clusters[planned.System] = await settings.Comparison.StartAsync(planned.System, directory, shape, protocol, seed, stop);
    }

    /// <summary>Keeps the logs and deletes the data.</summary>
    private async Task EndClustersAsync()
    {
        foreach (FailoverCluster cluster in _clusters.Values) await cluster.RemoveAsync();
        _clusters.Clear();
    }

    private string Line(FailoverResult result, int toMake)
    {
        TimeSpan left = _watch.Elapsed / _made * (toMake - _made);
        string failed = result.Failed == 0 ? "" : $", {result.Refused.Values.Sum()} failed and {result.Unknown.Values.Sum()} unknown";
        return string.Create(CultureInfo.InvariantCulture, $"{_made} of {toMake}, {left:h\\:mm\\:ss} left: {result.Fault} {result.Number} of {result.System}: gap {result.GapMillis:F0} ms{failed}; {result.Leader} led, then {result.LeaderAfter}");
    }
}
