using System.Collections.Immutable;
using RaftKv.Client;

namespace RaftKv.Shardctl.Cluster;

/// <summary>
/// Finds what is wrong with a cluster in what its nodes say now, so a finding ends with its cause. A problem is something that has failed
/// or is missing. A warning needs a look, though every replica is there and every request is served. Pure.
/// </summary>
/// <param name="statuses">By node.</param>
internal sealed class Diagnosis(
    IReadOnlyList<EndpointAnswer> answers, IReadOnlyDictionary<string, NodeStatus> statuses, ImmutableArray<NodeOutput> nodes,
    ImmutableArray<ShardOutput> shards)
{
    private const long LargeOnlyShardBytes = 8L << 30;
    private const int MaxNamedShards = 10;
    private const long LongWaitMillis = 2_000;

    private readonly NodeStatus[] _answering = [.. statuses.Values.OrderBy(status => status.Node, StringComparer.Ordinal)];

    /// <summary>Null if every node that answers is of a release up to 1.1.</summary>
    private readonly ClusterKnowledge? _cluster = statuses.Values.Select(status => status.Cluster).MaxBy(cluster => cluster?.StateNumber);

    public ImmutableArray<string> Problems() =>
        [.. Silences(), .. ControllerWithoutMajority(), .. MissingVoters(), .. _answering.SelectMany(Faults), .. Alarms(),
            .. (_cluster?.Disputes ?? []).Select(CheckVerb.TextOf)];

    public ImmutableArray<string> Warnings() =>
        [.. FullDisks(), .. FewReplicas(), .. FewControllers(), .. MixedReleases(), .. LargeOnlyShard(), .. SecurityAlarms(), .. PlainText()];

    private IEnumerable<string> Alarms() =>
        (_cluster?.Alarms ?? []).Select(alarm => $"the alarm {alarm} is raised, so puts are refused; 'etcdctl alarm disarm' ends it");

    private IEnumerable<string> SecurityAlarms() =>
        from node in _answering from alarm in node.Security?.Alarms ?? [] select $"{node.Node}: {alarm.Text}";

    private IEnumerable<string> PlainText() =>
        from port in ((string Who, Func<SecurityStatus, TlsStatus?> Of)[])[("clients", one => one.Clients), ("peers", one => one.Peers)]
        let open = _answering.Where(node => node.Security is { } security && port.Of(security) is { AllowsPlain: true }).ToArray()
        where open.Length > 0
        select $"plain text from {port.Who} is still allowed on {string.Join(", ", open.Select(node => node.Node))}; "
            + $"such connections now: {open.Sum(node => port.Of(node.Security!)!.PlainConnections)}";

    private IEnumerable<string> Silences()
    {
        if (_answering.DistinctBy(status => status.ClusterId).Count() > 1) yield return "the endpoints belong to different clusters";
        string[] silent = [.. nodes.Where(node => node.State == ClusterReport.Down).Select(node => node.Name)];
        if (silent.Length > 0) yield return $"{string.Join(", ", silent)} {(silent.Length == 1 ? "does" : "do")} not answer";
        foreach (string failure in answers.Select(answer => answer.Failure).OfType<string>()) yield return failure;
        ulong[] leaderless = [.. shards.Where(shard => shard.Leader is null || silent.Contains(shard.Leader)).Select(shard => shard.Id)];
        if (leaderless.Length > 0) yield return $"no leader of {Named(leaderless)}";
    }

    /// <summary>It has a majority if some node hears one. A voter whose store is damaged is heard, and does not count.</summary>
    private IEnumerable<string> ControllerWithoutMajority()
    {
        if (_cluster is null) yield break;
        ClusterKnowledge[] views = [.. _answering.Select(status => status.Cluster).OfType<ClusterKnowledge>()];
        if (views.Any(view => 2 * Voting(view) > view.Controllers.Length)) yield break;
        yield return $"the controller has no majority ({views.Max(Voting)} of {string.Join(", ", _cluster.Controllers)} can vote), "
            + (_answering.Any(status => status.Sequence is not null) ? "so no key can be written, and " : "so ") + "nothing is repaired, moved or split";

        int Voting(ClusterKnowledge view) =>
            view.HeardControllers.Count(name => statuses.GetValueOrDefault(name)?.Stopped?.Any(replica => replica.Shard == 0) != true);
    }

    private IEnumerable<string> MissingVoters() =>
        from shard in shards
        let voters = shard.Replicas.Count(replica => replica.Role == "voter")
        where voters < _cluster?.Replicas
        group shard.Id by voters into same
        orderby same.Key
        select $"{Named([.. same])} {(same.Count() == 1 ? "has" : "have")} {same.Key} of {_cluster!.Replicas} voters";

    private IEnumerable<string> Faults(NodeStatus node)
    {
        if (node.Stopped is { Count: > 0 } stopped)
            yield return $"{node.Node} has stopped its replica of {Named([.. stopped.Select(one => one.Shard)])}, because the store is damaged";
        if (node.Disk is { IsStalled: true }) yield return $"the disk of {node.Node} stands still";
        if (node.IsFrozen) yield return $"a recovery has frozen {node.Node}; repeat 'shardctl recover apply', or end it with 'shardctl recover abort'";
        if (node.ApplyStall is { } stall) yield return $"APPLY of {node.Node} stands still at index {stall.Index} of shard {stall.Shard}";
        if (node.Sequence is { WaitedMillis: >= LongWaitMillis and var waited })
            yield return $"{node.Node} has waited {StatusVerb.Duration(waited)} for the sequencer, so its writes stand still";
        foreach (StuckTransaction stuck in node.Sequence?.Stuck.DistinctBy(one => one.Shard) ?? [])
            yield return $"shard {stuck.Shard} has held transaction {stuck.Id} for {StatusVerb.Duration(stuck.Millis)}, which waits for {stuck.WaitsFor}";
        if (node.Disk is { TakesPuts: false } && LedBy(node) is { Length: > 0 } led)
            yield return $"{BelowFloor(node)}, so puts to {Named(led)} are refused";
    }

    private IEnumerable<string> FullDisks() => _answering.Where(node => node.Disk is { TakesPuts: false } && LedBy(node).Length == 0)
        .Select(node => $"{BelowFloor(node)}; it gets no replicas or leaders, and stops when no byte is left");

    private IEnumerable<string> FewReplicas()
    {
        if (_cluster is not { Replicas: < 3 } || nodes.Length < 2) yield break;
        string loss = _cluster.Replicas == 1 ? "a lost disk loses its keys" : "a shard stops when either of its voters fails";
        string remedy = nodes.Length < 3 ? "add a node, and run" : "run";
        yield return $"the cluster has {nodes.Length} nodes and replicas={_cluster.Replicas}, so {loss}; {remedy} 'shardctl config set replicas=3'";
    }

    private IEnumerable<string> FewControllers()
    {
        if (_cluster?.Controllers.Length < _cluster?.WantedControllers)
            yield return $"the controller has {_cluster!.Controllers.Length} of {_cluster.WantedControllers} voters";
    }

    private IEnumerable<string> MixedReleases()
    {
        string[] releases =
        [
            .. nodes.Where(node => node.Release is not null).GroupBy(node => node.Release, node => node.Name)
                .Select(same => $"{same.Key} on {string.Join(", ", same)}"),
        ];
        if (releases.Length > 1) yield return $"the nodes run different releases: {string.Join("; ", releases)}";
    }

    private IEnumerable<string> LargeOnlyShard()
    {
        if (shards is not [{ DataBytes: >= LargeOnlyShardBytes } only]) yield break;
        string advice = $"'shardctl shard split {only.Id}' says what a split would change";
        yield return $"the only shard holds {StatusVerb.Size(only.DataBytes)}, and never splits by itself; {advice}";
    }

    private ulong[] LedBy(NodeStatus node) => [.. shards.Where(shard => shard.Leader == node.Node).Select(shard => shard.Id)];

    private static string BelowFloor(NodeStatus node) => $"the disk of {node.Node} is below its floor of {StatusVerb.Size(node.Disk!.FloorBytes)}";

    private static string Named(ulong[] ids) => (ids.Length == 1 ? "shard " : "shards ") + string.Join(", ", ids.Take(MaxNamedShards))
        + (ids.Length > MaxNamedShards ? $" and {ids.Length - MaxNamedShards} more" : "");
}
