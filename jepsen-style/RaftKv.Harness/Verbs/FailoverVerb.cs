using System.CommandLine;
using RaftKv.Harness.Failover;
using RaftKv.Harness.Plans;

namespace RaftKv.Harness.Verbs;

/// <summary><c>jepsen-style failover</c>: measures how long writes stop when a leader stops, next to etcd.</summary>
internal static class FailoverVerb
{
    private const int DefaultRepetitions = 20;
    private const int MaxRepetitions = 10_000;

    public static Command Create(Screen screen)
    {
        Option<int?> repetitions = RunVerb.Number("--reps", $"Repetitions per fault and system. [default: {DefaultRepetitions}]");
        Option<string> faults = new("--faults")
        {
            Description = "The faults to inject into the leader.",
            HelpName = "NAME,...",
            DefaultValueFactory = _ => string.Join(',', LeaderFault.Names),
        };
        Option<int?> shards = RunVerb.Number("--shards", "Number of RaftKv shards. [default: 1]");
        Option<string> protocol = new("--protocol")
        {
            Description = "The protocol for RaftKv. Requests to etcd always use HTTP/2.",
            HelpName = "http1|http2",
            DefaultValueFactory = _ => "http2",
        };
        Option<int?> seed = RunVerb.Number("--seed", "Random seed. The same seed gives the same choices. [default: 1]");
        ComparisonOptions comparison = new("out/failover");
        Command command = new(
            "failover",
            "Measure how long writes stall when the leader is killed, paused, isolated or shut down, or when its disk hangs. "
            + "A repetition takes about 7 seconds. An interrupted run resumes unless the node build has changed.")
        {
            repetitions, faults, shards, protocol, seed,
        };
        comparison.AddTo(command);
        command.SetAction(async (result, _) =>
        {
            string spoken = result.GetValue(protocol)!;
            if (spoken is not ("http1" or "http2")) throw new CommandException(ExitCode.Usage, $"--protocol {spoken}: must be http1 or http2");
            string[] chosen = FaultsIn(result.GetValue(faults)!);
            int count = Bounds.Check("--reps", result.GetValue(repetitions) ?? DefaultRepetitions, 1, MaxRepetitions);
            int shardCount = Bounds.Check("--shards", result.GetValue(shards) ?? 1, 1, RunPlan.MaxShards);
            if (chosen.FirstOrDefault(LeaderFault.NeedsImages) is { } imaged && Environment.UserName != "root")
                throw new CommandException(ExitCode.Usage, $"fault '{imaged}' needs root; --faults names the others");
            Comparison compared = await comparison.ReadAsync(result);
            FailoverSettings settings = new(chosen, count, shardCount, IsHttp1: spoken == "http1", result.GetValue(seed) ?? 1, compared);
            IReadOnlyList<FailoverResult> results = await ComparisonOptions.MeasureAsync(screen, command.Name, async (progress, stop) =>
            {
                await using FailoverRun run = new(settings, progress);
                return await run.RunAsync(stop);
            });
            FailoverOutput output = FailoverText.Summarise(compared.Build, compared.EtcdVersion, shardCount, results);
            FailoverText.Show(screen, output, compared.ResultsFile, comparison.IsJson(result));
            return ExitCode.Valid;
        });
        return command;
    }

    private static string[] FaultsIn(string names)
    {
        string[] faults = [.. names.Split(',', StringSplitOptions.RemoveEmptyEntries | StringSplitOptions.TrimEntries).Distinct()];
        if (faults.FirstOrDefault(fault => !LeaderFault.Names.Contains(fault)) is { } unknown) throw new CommandException(ExitCode.Usage, $"there is no fault '{unknown}' of leaders; there are {string.Join(", ", LeaderFault.Names)}");
        return faults.Length > 0 ? faults : throw new CommandException(ExitCode.Usage, "--faults names none");
    }
}
