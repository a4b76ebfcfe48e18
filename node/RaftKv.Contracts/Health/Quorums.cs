namespace RaftKv.Contracts.Health;

/// <summary>Works out which voters can take part in a quorum, and what their groups can lose. Pure.</summary>
internal sealed class Quorums
{
    private readonly ClusterCondition _cluster;

    /// <summary>The controller is group 0.</summary>
    private readonly (ulong Id, IReadOnlyList<string> Voters)[] _groups;
    private readonly Dictionary<string, string> _zones;

    public Quorums(ClusterCondition cluster)
    {
        _cluster = cluster;
        var shards = cluster.Shards.Select(shard => (shard.Id, shard.VoterNodes));
        _groups = [.. cluster.Rules is { } rules ? shards.Prepend((0UL, rules.Controllers)) : shards];
        _zones = cluster.Members.Where(node => node.Zone is not null).ToDictionary(node => node.Name, node => node.Zone!);
    }

    /// <summary>Returns the members that run, but do not hear a majority of the controller or are not heard by one.</summary>
    public string[] CutOff()
    {
        // If no node hears a majority, there is nothing to be cut off from.
        if (_cluster.Rules is not { } rules || !_cluster.Answers.Any(node => HearsMajority(node) == true)) return [];
        NodeCondition[] judges = [.. _cluster.Answers.Where(node => rules.Controllers.Contains(node.Node) && HearsMajority(node) == true)];
        HashSet<string> deaf = [.. Deaf()];
        return [.. from node in _cluster.Members where !node.IsSilent && (deaf.Contains(node.Name) || IsMute(node.Name)) select node.Name];

        bool IsMute(string name) => Array.FindAll(judges, judge => judge.Node != name) is var others
            && 2 * others.Count(judge => judge.UnheardPeers?.Contains(name) == true) > others.Length;
    }

    /// <summary>For each of several zones, returns the groups whose other voters are no quorum, even when all of them run.</summary>
    public IEnumerable<IGrouping<string, ulong>> DependentGroups()
    {
        bool hasOneZone = _zones.Count == _cluster.Members.Count && _zones.Values.Distinct().Count() == 1;
        return hasOneZone ? [] :
            from one in _groups
            from zone in ZonesNeededBy(one.Voters, SpareOf(one.Voters.Count, one.Voters.Count))
            orderby zone
            group one.Id by zone;
    }

    public FaultTolerance Tolerance()
    {
        HashSet<string> failed =
        [
            .. _cluster.Members.Where(node => node.IsSilent).Select(node => node.Name), .. Deaf(), .. CutOff(),
            .. _cluster.Answers.Select(FailedNodeOf).OfType<string>(),
        ];
        HashSet<(string, ulong)> stopped =
            [.. from node in _cluster.Answers from shard in node.Stopped.Concat(node.StalledShards ?? []) select (node.Node, shard)];
        int nodes = _cluster.Members.Count;
        SortedSet<string> needed = new(StringComparer.Ordinal);
        foreach (var (id, voters) in _groups)
        {
            string[] sound = [.. voters.Where(name => !failed.Contains(name) && !stopped.Contains((name, id)))];
            int spare = SpareOf(sound.Length, voters.Count);
            nodes = Math.Min(nodes, spare);
            needed.UnionWith(ZonesNeededBy(sound, spare));
        }

        bool? anyZone = _zones.Count == 0 ? null : nodes > 0 && needed.Count == 0;
        string zoneless = string.Join(", ", _cluster.Members.Where(node => node.Zone is null).Select(node => node.Name));
        string some = $"Right now the cluster can lose any {(nodes == 1 ? "one node" : $"{nodes} nodes")}";
        return new(Math.Max(0, nodes), anyZone, (nodes, anyZone) switch
        {
            ( < 0, _) => "The cluster has already lost a quorum.",
            (0, _) => $"Right now the cluster cannot safely lose a node{(anyZone is null ? "" : " or a zone")}.",
            (_, null) => $"{some}.",
            (_, true) when zoneless.Length > 0 => $"{some}, or any one zone, if each node without --zone is alone in one: {zoneless}.",
            (_, true) => $"{some}, or any one zone.",
            (_, false) => $"{some}, but not zone {string.Join(" or ", needed)}.",
        });
    }

    /// <summary>Both ends of a cut link may report it. They cannot be in one quorum, but one of them still counts.</summary>
    private static string? FailedNodeOf(NodeCondition node) => node switch
    {
        { IsDiskStalled: true } or { IsFrozen: true } or { ApplyStall: not null } => node.Node,
        { Degradation: { IsRecovering: false, Cause: "store-stalled" } } => node.Node,
        { Degradation: { IsRecovering: false, Cause: "cut-link", Peer: var peer } } =>
            string.CompareOrdinal(peer, node.Node) > 0 ? peer : node.Node,
        _ => null,
    };

    private static int SpareOf(int sound, int voters) => sound - (voters / 2) - 1;

    private static bool? HearsMajority(NodeCondition node) => node.Controllers is { } view ? 2 * view.Heard.Count > view.Voters : null;

    private IEnumerable<string> Deaf() => _cluster.Answers.Where(node => HearsMajority(node) == false).Select(node => node.Node);

    private IEnumerable<string> ZonesNeededBy(IEnumerable<string> voters, int spare) =>
        voters.Where(_zones.ContainsKey).CountBy(name => _zones[name]).Where(zone => zone.Value > spare).Select(zone => zone.Key);
}
