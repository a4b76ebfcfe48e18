using RaftKv.Bench;
using RaftKv.Client;
using RaftKv.Contracts.Admin;
using RaftKv.Harness.Cluster;

namespace RaftKv.Harness.Changes;

/// <summary>
/// One round of planned changes under clients that never try again. Changes come in waves: many small shards are split, moved or handed
/// over side by side. In each wave a further node, which no client asks, joins, is drained or is removed.
/// </summary>
internal sealed class ManyChanges(
    ChangesSettings settings, TestedCluster cluster, Steering steering, StepProgress progress, CancellationToken stop)
{
    public const int Nodes = 5;
    public const int Shards = 48;
    private static readonly string[] s_kinds = ["split", "move", "transfer", "join", "drain", "remove"];
    private readonly Random _random = new(1);

    public async Task<Figure[]> RunAsync()
    {
        LoadPlan plan = new() { Protocol = LoadProtocol.RaftKvHttp1, Endpoints = [.. cluster.Nodes.Select(node => node.Client)] };
        plan = plan with { Clients = settings.Clients, Connections = settings.Clients, Keys = 10_000, ReadShare = 0.5 };
        await LoadRun.FillAsync(plan, progress.Detail, stop);
        Tally tally = new();
        await using Load load = Load.Start(plan);
        load.CountInto(tally);
        List<string> done = [];
        for (int wave = 0; done.Count < settings.Changes; wave++)
        {
            stop.ThrowIfCancellationRequested();
            progress.Step($"{done.Count} of {settings.Changes} changes");
            done.AddRange(await WaveAsync(wave));
            if (cluster.Nodes.Select(node => node.Surprise()).OfType<string>().FirstOrDefault() is { } end)
                throw new NodeDiedException(end);
        }

        await load.StopAsync();
        return
        [
            .. s_kinds.Select(kind => new Figure($"changes: {kind}", done.Count(one => one == kind))),
            new("changes: requests answered", tally.Operations),
            new("changes: slowest request, ms", Math.Max(tally.Puts.MaxMicros, tally.Gets.MaxMicros) / 1e3),
            new("changes: errors, and keys not found", tally.Failures + tally.Absent, AtMost: 0),
            .. Reasons("puts refused", tally.Refused), .. Reasons("puts unknown", tally.Unknown), .. Reasons("gets", tally.FailedGets),
        ];
    }

    private static IEnumerable<Figure> Reasons(string what, SortedDictionary<string, long> counts) =>
        counts.Select(count => new Figure($"changes: {what}: {count.Key}", count.Value));

    /// <summary>Returns the kinds of the changes that were done. The moves that the controller adds are not counted.</summary>
    private async Task<List<string>> WaveAsync(int wave)
    {
        ShardInfo[] shards = [.. (await steering.ShardsAsync()).Where(shard => shard.Leader is not null && shard.Operation is null)];
        _random.Shuffle(shards);
        Task<string?> ofNode = ChangeNodeAsync(wave);
        List<Task<TransferResult>> transfers = [];
        List<Task<AdminResult<OperationInfo>>> asked = [];
        foreach (ShardInfo shard in shards.Take(Shards))
        {
            HarnessNode[] nodes = [.. cluster.Nodes.Where(node => node.Standing == NodeStanding.Member)];
            _random.Shuffle(nodes);
            string from = nodes.First(node => Steering.VotesOn(shard, node)).Name;
            string to = nodes.First(node => !Steering.VotesOn(shard, node)).Name;
            switch (_random.Next(10))
            {
                case 0: asked.Add(steering.Client.SplitShardAsync(shard.Id, new SplitRequest(), stop)); break;
                case < 6: asked.Add(steering.Client.MoveShardAsync(shard.Id, new MoveRequest(from, to), stop)); break;
                default: transfers.Add(steering.Client.TransferLeaderAsync(shard.Id, to: null, stop)); break;
            }
        }

        List<string?> done = [.. (await Task.WhenAll(transfers)).Select(one => one.Outcome == RequestOutcome.Applied ? "transfer" : null)];
        foreach (AdminResult<OperationInfo> one in await Task.WhenAll(asked)) done.Add(await KindIfDoneAsync(one.Value));
        return [.. done.Append(await ofNode).OfType<string>()];
    }

    private async Task<string?> ChangeNodeAsync(int wave)
    {
        HarnessNode node = cluster.Nodes[^1];
        switch (wave % 4)
        {
            case 0:
                await steering.StartAsync(cluster.AddNode());
                return "join";
            case 1:
                return null; // It takes replicas.
            case 2:
                node.Standing = NodeStanding.Leaving;
                return await KindIfDoneAsync(await steering.AskAsync("a drain", client => client.DrainNodeAsync(node.Name)));
            default:
                node.Standing = NodeStanding.Removed;
                return await KindIfDoneAsync((await steering.Client.RemoveNodeAsync(node.Name, cancellation: stop)).Value);
        }
    }

    private async Task<string?> KindIfDoneAsync(OperationInfo? begun) =>
        begun is not null && await steering.EndOfAsync(begun) is { State: OperationStates.Done } ? begun.Kind : null;
}
