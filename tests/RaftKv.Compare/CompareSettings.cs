using RaftKv.Comparisons.Servers;
using RaftKv.Comparisons.Suites;

namespace RaftKv.Comparisons;

/// <summary>How a comparison is to be made.</summary>
/// <param name="Rounds">How often each load is measured; ≥ 1.</param>
/// <param name="Duration">How long each load is measured in each round, after <paramref name="WarmUp"/>.</param>
/// <param name="Kills">How many leaders of each system are killed; ≥ 1.</param>
/// <param name="MemoryKeys">How many keys the servers hold when their memory is measured.</param>
/// <param name="Directory">Absolute. Everything is kept in it, and is deleted at the end.</param>
/// <param name="NodeProgram">raftkv-node.</param>
/// <param name="Peer">Null when RaftKv is measured alone.</param>
/// <param name="FirstWarmUp">How long a server leads under load before it is first measured.</param>
/// <param name="Scale">Multiplies the sizes of the benches that have no option of their own for it.</param>
/// <param name="NodePercent">The share of a core that each node has when nodes stand for machines.</param>
/// <param name="LargeMebibytes">The live values of the large store.</param>
/// <param name="RoundTrip">The delay on the links between servers, there and back. Null leaves it to each bench.</param>
/// <param name="Nodes">How many servers each system has in the benches of latency and of the sequencer's kills.</param>
/// <param name="Zones">How many zone labels RaftKv's nodes share, or 0.</param>
/// <param name="Shards">How many shards RaftKv has in those two benches, and in a new <paramref name="LargeStore"/>.</param>
/// <param name="Warn">Reports a doubt about the figures that does not end the run.</param>
internal sealed record CompareSettings(
    int Rounds,
    TimeSpan Duration,
    TimeSpan WarmUp,
    int Kills,
    int MemoryKeys,
    int Watchers,
    int IdleWatchers,
    int Leases,
    int Seed,
    string Directory,
    string NodeProgram,
    Peer? Peer,
    TimeSpan FirstWarmUp,
    LoadChoice Choice,
    double Scale,
    int NodePercent,
    int LargeMebibytes,
    TimeSpan? RoundTrip,
    int Nodes,
    int Zones,
    int Shards,
    LargeStore? LargeStore,
    IReadOnlyList<string> LargePhases,
    Action<string> Warn
)
{
    public const string RaftKv = "raftkv";

    /// <summary>How many replicas each shard has in the bench of latency.</summary>
    public int Replicas { get; init; } = BenchCluster.Members;

    public string ShardsText => Shards == 1 ? "one shard" : $"{Shards} shards";

    /// <summary>Beyond this, the values of the bench of ranges would not fit RaftKv's default history.</summary>
    public const int MaxScale = 10;

    /// <summary>Follows "nodes" in a title.</summary>
    public string InZones => Zones == 0 ? "" : $" in {Zones} zones";

    private TimeSpan Delay => RoundTrip ?? TimeSpan.Zero;

    public int Scaled(int size) => (int)Math.Ceiling(size * Scale);

    /// <summary>Gives every case a turn in each round, from 1. Every other round goes through the cases backwards.</summary>
    public IEnumerable<(int Round, T Case)> Turns<T>(IEnumerable<T> cases) =>
        from round in Enumerable.Range(1, Rounds)
        from one in round % 2 == 1 ? cases : cases.Reverse()
        select (round, one);

    /// <param name="name">The cluster's name in the tables; unique.</param>
    public RaftKvCluster NewRaftKv(int shards, string name = RaftKv, int members = BenchCluster.Members, params string[] options) =>
        new(name, NodeProgram, Path.Combine(Directory, name.Replace(' ', '-')), shards, members, root: null, Delay, options: options)
        {
            Zones = Zones,
        };

    /// <summary>Returns a cluster with the chosen numbers of nodes, shards and replicas.</summary>
    public RaftKvCluster NewChosenRaftKv(string name = RaftKv) =>
        new(name, NodeProgram, Path.Combine(Directory, name), Shards, Nodes, root: null, Delay, Replicas) { Zones = Zones };

    public BenchCluster? NewPeer() => Peer?.NewCluster(Path.Combine(Directory, Peer.Name), Delay);

    /// <summary>For benches of etcd's API, which the other peers do not speak: no peer unless it is etcd.</summary>
    public CompareSettings ForEtcdApi() => Peer?.Name == Peer.Etcd ? this : this with { Peer = null };

    /// <summary>Null unless the peer is etcd.</summary>
    public BenchCluster? NewEtcd(int members = BenchCluster.Members) =>
        ForEtcdApi().Peer is { } etcd
            ? new EtcdCluster(etcd.Name, etcd.Settings, Path.Combine(Directory, etcd.Name), members, roundTrip: Delay)
            : null;

    /// <summary>With TLS on both ports.</summary>
    public RaftKvCluster NewSecureRaftKv(int shards)
    {
        string directory = Path.Combine(Directory, RaftKv);
        return new(RaftKv, NodeProgram, directory, shards, root: BenchCluster.Certify(directory), roundTrip: Delay) { Zones = Zones };
    }

    /// <summary>With TLS on both ports. Null unless the peer is etcd.</summary>
    public BenchCluster? NewSecureEtcd()
    {
        if (ForEtcdApi().Peer is not { } etcd)
            return null;
        if (Version.TryParse(etcd.Version.Split(' ')[^1], out Version? version) && version < new Version(3, 5))
            throw new CommandException(ExitCode.Usage, $"--etcd {etcd.Settings} is etcd {version}: the benches with TLS need 3.5 or later");
        string directory = Path.Combine(Directory, etcd.Name);
        return new EtcdCluster(etcd.Name, etcd.Settings, directory, root: BenchCluster.Certify(directory), roundTrip: Delay);
    }
}
