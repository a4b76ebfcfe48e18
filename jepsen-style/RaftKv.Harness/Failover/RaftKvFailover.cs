using System.Collections.Immutable;
using System.Globalization;
using RaftKv.Bench;
using RaftKv.Client;
using RaftKv.Contracts;
using RaftKv.Harness.Cluster;
using RaftKv.Harness.Faults;
using RaftKv.Harness.Plans;

namespace RaftKv.Harness.Failover;

/// <summary>RaftKv with its default settings. It counts as settled when its leaders have gathered, unless balancing is off.</summary>
internal sealed class RaftKvFailover : FailoverCluster
{
    public const string Name = "raftkv";
    private readonly TestedCluster _cluster;
    private readonly NodeClient _asker = new(TimeSpan.FromSeconds(1));
    private readonly ulong[] _shards;
    private bool _isConfigured;

    private RaftKvFailover(TestedCluster cluster, ClusterShape shape, LoadProtocol protocol)
    {
        (_cluster, _isConfigured) = (cluster, shape.Balances);
        ShardMap map = ShardMap.Initial([.. cluster.Nodes.Select(node => node.Name)], shape.Shards, cluster.Replicas);
        _shards = [.. map.Shards.Select(shard => shard.Id)];
        LoadPlan load = FailoverLoad.Of(protocol, cluster.Nodes);
        ImmutableArray<ImmutableArray<int>> lanes = KeySpace.LanesOf(map, _shards, load.Keys);
        // Clients are assigned to members and to lanes in turn. The two numbers must have no common divisor, or each shard would get its
        // writes through one member only.
        Load = load with { Lanes = shape.Shards % shape.Members == 0 ? [.. lanes, lanes[0]] : lanes };
    }

    public override string System => Name;

    public override IReadOnlyList<HarnessNode> Nodes => _cluster.Nodes;

    public override int Shards => _shards.Length;

    public override LoadPlan Load { get; }

    public override RunNetwork? Network => _cluster.Network;

    public static async Task<FailoverCluster> StartAsync(
        string program, string directory, ClusterShape shape, LoadProtocol protocol, int seed, CancellationToken stop)
    {
        RunPlan plan = RunPlan.Of("failover") with { Nodes = shape.Members, Shards = shape.Shards, Seed = seed };
        MadeThings made = MadeThings.Begin(string.Create(CultureInfo.InvariantCulture, $"{Environment.ProcessId}-{Path.GetFileName(directory)}-{Name}"));
        FaultNeeds needs = shape.HasImages ? FaultNeeds.Image : FaultNeeds.Nothing;
        if (shape.HasNamespaces) needs |= FaultNeeds.Namespaces;
        TestedCluster cluster = await TestedCluster.StartAsync(
            plan, program, Path.Combine(directory, Name), needs, made, stop, isDirect: shape.HasNamespaces);
        return new RaftKvFailover(cluster, shape, protocol);
    }

    /// <inheritdoc/>
    public override async Task<ulong[]?> AppliedAsync(HarnessNode node, CancellationToken stop)
    {
        try
        {
            NodeStatus status = await _asker.StatusAsync(node.Client, stop);
            return [.. _shards.Select(shard => status.Groups.FirstOrDefault(group => group.Shard == shard)?.Applied ?? 0)];
        }
        catch (NodeUnreachableException)
        {
            return null;
        }
    }

    /// <inheritdoc/>
    public override Link LinkBetween(HarnessNode from, HarnessNode to) => _cluster.LinkBetween(from, to);

    /// <inheritdoc/>
    public override bool IsGracefulEnd(int exitCode) => exitCode == 0;

    public override async ValueTask DisposeAsync()
    {
        await _cluster.DisposeAsync();
        _asker.Dispose();
    }

    /// <inheritdoc/>
    protected override async Task<Leadership?> LookAsync(CancellationToken stop)
    {
        try
        {
            if (!(await Task.WhenAll(Nodes.Select(node => _asker.IsReadyAsync(node.Client, stop)))).All(isReady => isReady)) return null;
            _isConfigured = _isConfigured || await Steering.TryStopBalancingAsync(Nodes[0]);
            if (!_isConfigured || await Steering.IsGatheringAsync(Nodes[0], stop)) return null;
            NodeStatus[] members = await Task.WhenAll(Nodes.Select(node => _asker.StatusAsync(node.Client, stop)));
            ILookup<ulong, GroupStatus> groups = members.SelectMany(member => member.Groups).ToLookup(group => group.Shard);
            if (!_shards.All(shard => IsInStep([.. groups[shard]]))) return null;
            NodeStatus leader = members.MaxBy(member => member.Groups.Count(group => group.IsLeader))!;
            if ((leader.Sequence is { } sequence ? sequence.Sequencer : leader.Node) is not { } sequencer) return null;
            return new Leadership(
                Nodes.First(node => node.Name == leader.Node), [.. leader.Groups.Where(group => group.IsLeader).Select(group => Array.IndexOf(_shards, group.Shard)).Order()],
                string.Join(' ', _shards.Select(shard => groups[shard].First().Applied)))
            {
                Sequencer = Nodes.First(node => node.Name == sequencer),
                HasController = true,
                Terms = _shards.Sum(shard => (long)groups[shard].First().Term),
            };
        }
        catch (NodeUnreachableException)
        {
            return null;
        }
    }

    private bool IsInStep(GroupStatus[] replicas) =>
        replicas.Length == _cluster.Replicas && replicas.Count(replica => replica.IsLeader) == 1
        && replicas.DistinctBy(replica => (replica.Leader, replica.Applied, replica.Term)).Count() == 1;
}
