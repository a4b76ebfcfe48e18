using RaftKv.Kv;
using RaftKv.MultiRaft;
using RaftKv.MultiRaft.Health;

namespace RaftKv.Controller;

/// <summary>What a node tells the controller's leader once a round. Reports stay in that leader's memory.</summary>
/// <param name="RoomBytes">What its disk can take before it reaches its floor; negative once it has stayed below the floor.</param>
public sealed record NodeReport(NodeFacts Facts, long RoomBytes)
{
    /// <summary>Counts the reports of one life of the node, which <see cref="BootId"/> names.</summary>
    public ulong Sequence { get; init; }

    public ulong BootId { get; init; }

    /// <summary>It is ready to be removed: it takes no calls of clients, and has none under way.</summary>
    public bool HasClosed { get; init; }

    /// <summary>One of its stores is still getting rid of the other half of a split.</summary>
    public bool IsPurging { get; init; }

    /// <summary>How it compares with its peers. Nodes report this from cluster version 4 on.</summary>
    public HealthVerdict Health { get; init; }

    /// <summary>Null before <see cref="Feature.Gathering"/>.</summary>
    public LeadershipReport? Leadership { get; init; }

    public IReadOnlyList<ShardReport> Led { get; init; } = [];

    /// <summary>Of every shard that has served requests there, as a leader or as a follower.</summary>
    public IReadOnlyList<ShardLoad> Loads { get; init; } = [];

    /// <summary>Nodes that it has not heard for <see cref="ClusterSettings.DownAfterMillis"/>.</summary>
    public IReadOnlyList<NodeId> Missed { get; init; } = [];

    public IReadOnlyList<DamagedReplica> Damaged { get; init; } = [];

    /// <summary>The chain hashes of its replicas at their last few checks.</summary>
    public IReadOnlyList<ReplicaCheck> Checks { get; init; } = [];

    /// <summary>Its part in the deep check that is running; null if it has none.</summary>
    public DeepReport? Deep { get; init; }

    /// <summary>Shards whose snapshot it has refused for lack of room.</summary>
    public IReadOnlyList<GroupId> WithoutRoom { get; init; } = [];

    /// <summary>Of each shard led there, the oldest transaction that it has held for long.</summary>
    public IReadOnlyList<StuckTxn> Stuck { get; init; } = [];
}

/// <summary>A replica that has been stopped for <paramref name="Millis"/>, because its store is damaged.</summary>
public sealed record DamagedReplica(GroupId Shard, ReplicaId Replica, long Millis);

/// <param name="IsOld">The other replicas have had the time to report this index too.</param>
public readonly record struct ReplicaCheck(GroupId Shard, ReplicaId Replica, LogIndex Index, ulong Hash, bool IsOld);

/// <param name="Hash">Null while the replica reads.</param>
public sealed record DeepReport(ulong Id, ReplicaId Replica, LogIndex Index, long Bytes, long ExpectedBytes, ulong? Hash);

/// <summary>How many committed entries the replica on a node lacks.</summary>
public sealed record ReplicaLag(NodeId Node, ulong Entries);

/// <summary>A shard as its leader has applied it. That leader has applied an entry of its own term.</summary>
public sealed record ShardReport(GroupId Id, Term Term, ShardEpoch Epoch, Configuration Members)
{
    /// <summary>About what a replica's store takes, history included.</summary>
    public long Bytes { get; init; }

    /// <summary>Live keys and values, as last counted. 0 if the shard is too small to be counted.</summary>
    public long LiveBytes { get; init; }

    /// <summary>A cut with about as many live bytes on both sides. 0 if none is known, or nearly all of them have one hash.</summary>
    public ulong MiddleHash { get; init; }

    /// <summary>Whether <see cref="Bytes"/> includes the other half of a split. See <see cref="Feature.PurgeReports"/>.</summary>
    public bool IsPurging { get; init; }

    /// <summary>Only of replicas that lack something.</summary>
    public IReadOnlyList<ReplicaLag> Lags { get; init; } = [];

    /// <summary>For people: what the shard's open operation waits for. Empty if nothing.</summary>
    public string WaitsFor { get; init; } = "";
}
