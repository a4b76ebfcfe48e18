using RaftKv.MultiRaft;

namespace RaftKv.Controller;

/// <summary>
/// The state that the controller (shard 0) replicates: nodes, shards, operations and settings. Every node keeps a copy of the newest state
/// that it has seen. Immutable.
/// </summary>
/// <remarks>Invariants: the ranges of all shards but 0 tile the hash space; no shard has a member on a removed node.</remarks>
public sealed record ClusterState(ClusterSettings Settings)
{
    /// <summary>The state retains at most this many ended operations, and drops the oldest first.</summary>
    public const int MaxEndedOperations = 200;

    /// <summary>
    /// At most this many of the retained operations are leadership transfers. A script that transfers every shard must not push out the
    /// recent moves, which the scheduler reads.
    /// </summary>
    public const int MaxTransfers = 50;

    /// <summary>Cross-shard calls, and so merges, need a cluster of at least two shards.</summary>
    public const int MinShardsAfterMerge = 2;

    /// <summary>The state's version: the index of the controller's log entry that produced it, or 0 for the initial state.</summary>
    public ulong Number { get; init; }

    /// <summary>The cluster version, which decides which features may be used.</summary>
    public byte Version { get; init; } = 1;

    /// <summary>
    /// A random number that never changes, and tells this cluster from one with the same token and node names. It is 0 until the cluster
    /// has the version of <see cref="Feature.BackupIdentity"/>. A recovery keeps it, and a restored cluster gets its own.
    /// </summary>
    public ulong Identity { get; init; }

    public ulong LastOperationId { get; init; }

    public ulong LastShardId { get; init; }

    /// <summary>All nodes, including removed ones.</summary>
    public ImmutableSortedDictionary<NodeId, NodeRecord> Nodes { get; init; } = ImmutableSortedDictionary<NodeId, NodeRecord>.Empty;

    /// <summary>The members that were added through etcd's API, and whose nodes have not joined yet.</summary>
    public IReadOnlyList<MemberEntry> Unstarted { get; init; } = [];

    /// <summary>All shards, including the controller.</summary>
    public ImmutableSortedDictionary<GroupId, ShardRecord> Shards { get; init; } = ImmutableSortedDictionary<GroupId, ShardRecord>.Empty;

    /// <summary>The operations that have not ended, sorted by ID.</summary>
    public ImmutableArray<ClusterOperation> Open { get; init; } = [];

    /// <summary>The most recent ended operations, in the order in which they ended.</summary>
    public ImmutableArray<ClusterOperation> Ended { get; init; } = [];

    /// <summary>The raised alarms, oldest first.</summary>
    public IReadOnlyList<Alarm> Alarms { get; init; } = [];

    /// <summary>The results of comparing replicas, for each shard that has had a deep check or a mismatch.</summary>
    public ImmutableSortedDictionary<GroupId, Comparison> Comparisons { get; init; } = ImmutableSortedDictionary<GroupId, Comparison>.Empty;

    /// <summary>Shards whose replicas differ, and for which an operator must say which one is right.</summary>
    public IEnumerable<Comparison> Disputed => Comparisons.Values.Where(one => one.IsDisputed && Shards.ContainsKey(one.Shard));

    /// <summary>
    /// The revision from which all shards take their revisions from the sequencer. It is null if shards count their own revisions, or have
    /// not all adopted the sequencer yet.
    /// </summary>
    public ulong? Since { get; init; }

    /// <summary>
    /// The setting <c>revisions</c> in force: <c>Cluster</c> if the shards share the sequencer's revisions, and <c>Shard</c> if each counts
    /// its own. If nobody has chosen it, a single shard adopts the sequencer at its first split, and several shards keep counting their own
    /// revisions, as in release 1.1.
    /// </summary>
    public RevisionScope Revisions => Settings.Revisions ?? (HasOneShard ? RevisionScope.Cluster : RevisionScope.Shard);

    /// <summary>
    /// Whether the shards are switching to the sequencer, and not all are known to have switched. A single shard does not switch until it
    /// is about to split. No shard splits during the switch.
    /// </summary>
    public bool IsAdopting => Since is null && Settings.Revisions == RevisionScope.Cluster && (!HasOneShard || IsSplitting);

    /// <summary>
    /// The step after the last restore or recovery that takes the cluster past every revision that clients may have seen, like etcd's
    /// revision bump. It is null if there was none.
    /// </summary>
    public Reopening? Reopening { get; init; }

    /// <summary>Whether a <see cref="Reopening"/> is unfinished. Nodes serve no clients meanwhile.</summary>
    public bool IsReopening => Reopening is { Stage: not ReopeningStage.Done };

    /// <summary>
    /// Whether a new or restored cluster is still at its first version, and has not heard all of its initial members. Such a cluster begins
    /// at the version of <c>Feature.Sequence</c>, and a member's disk ID is 0 until that member has reported.
    /// </summary>
    public bool IsBootstrapping => Version == Feature.Sequence.Version && Members.Any(static node => node.Facts.DiskId == 0);

    /// <summary>
    /// The limit in force on how much one log entry may read and write. The setting counts only from the version that can enforce it,
    /// because a restored cluster has the setting before it has that version.
    /// </summary>
    public long EntryBytes => Version >= Feature.EntryLimit.Version ? Settings.EntryLimit.Bytes : Kv.EntryLimit.MaxBytes;

    /// <summary>Whether <see cref="LeaderPolicy.Gather"/> is in force.</summary>
    public bool GathersLeaders => Version >= Feature.Gathering.Version && Settings.Leaders == LeaderPolicy.Gather;

    public bool IsSplitting => Open.Any(static open => open.Kind == OperationKind.Split);

    public IEnumerable<ClusterOperation> Operations => Ended.Concat(Open);

    public IEnumerable<NodeRecord> Members => Nodes.Values.Where(node => node.State != NodeState.Removed);

    public int ActiveNodes => Nodes.Values.Count(static node => node.State == NodeState.Active);

    /// <summary>Whether exactly one shard owns keys. The other entry of <see cref="Shards"/> is the controller.</summary>
    public bool HasOneShard => Shards.Count == 2;

    /// <summary>
    /// Whether the scheduler may begin splits. After the first split, the revisions have gaps forever, so that split needs the operator's
    /// consent. With <see cref="RevisionScope.Shard"/> it would also break calls that span the shards.
    /// </summary>
    public bool SplitsByItself
    {
        get
        {
            bool hasConsent = Settings.IsFirstSplitAutomatic;
            bool allowsCrossShardCalls = Settings.Revisions == RevisionScope.Cluster;
            return !HasOneShard || (hasConsent && allowsCrossShardCalls);
        }
    }

    /// <summary>The number of shards that own keys.</summary>
    public int DataShards => Shards.Count - 1;

    /// <summary>
    /// Returns the state that every initial member begins with. It depends only on the arguments, and not on the order of the names.
    /// </summary>
    public static ClusterState Initial(ShardMap map, IEnumerable<string> founders)
    {
        List<NodeRecord> nodes = [.. founders.Order(StringComparer.Ordinal).Select(name => new NodeRecord(new NodeFacts(name)))];
        Member[] voters = [.. nodes.Take(ControllersFor(nodes.Count)).Select((node, i) => new Member(new((ulong)i + 1), node.Id))];
        List<ShardRecord> shards =
        [
            new(GroupId.Controller, HashRange.Full, ShardEpoch.Initial, Configuration.OfVoters(voters)),
            .. map.Shards.Select(shard => new ShardRecord(new(shard.Id), shard.Range, shard.Epoch, Kv.NodeBirth.ConfigurationOf(shard))),
        ];

        // A map that has the setting revisions was made by nodes that all know the sequencer, so the cluster can begin at that version. A
        // map without it begins at version 1.
        ClusterSettings settings = new(map.Shards[0].Replicas.Length)
        {
            Revisions = map.Revisions,
            IsFirstSplitAutomatic = map.IsFirstSplitAutomatic,
        };
        ClusterState empty = new(settings)
        {
            Version = map.Revisions is null ? (byte)1 : Feature.Sequence.Version,
            Since = map is { Revisions: RevisionScope.Cluster, Shards.Length: > 1 } ? 0 : null,
        };
        return empty.With(new ClusterChange(0) { Nodes = nodes, Shards = shards }, 0);
    }

    /// <summary>
    /// Says what a feature waits for that needs a later cluster version: the end of an upgrade, or the members that keep a new cluster at
    /// its first version.
    /// </summary>
    public string WhyTooEarly(string feature)
    {
        if (!IsBootstrapping)
            return $"{feature} cannot be used until the cluster's upgrade is final";
        var unheard = Members.Where(static node => node.Facts.DiskId == 0).Select(static node => node.Name).Order(StringComparer.Ordinal);
        return "this is unavailable until all initial members have started, or down-after has passed; the cluster has not heard from "
            + string.Join(", ", unheard);
    }

    /// <summary>How many voters shard 0 should have in a cluster of this many nodes.</summary>
    public static int ControllersFor(int nodes) =>
        nodes >= 5 ? 5
        : nodes >= 3 ? 3
        : 1;

    /// <summary>How many voters a shard should have.</summary>
    /// <param name="isUsable">Tells which active nodes can hold a voter now. By default all can.</param>
    public int WantedVoters(GroupId shard, Func<NodeRecord, bool>? isUsable = null)
    {
        if (!shard.IsController)
            return Settings.Replicas;
        int active = ActiveNodes;

        // In two cases the controller gets at least as many voters as a shard. With a sequencer, every write depends on it. And where
        // every node holds every shard, operators expect the cluster to survive the loss of any minority, as etcd does.
        bool isOnEveryNode = Version >= Feature.Members.Version && Settings.Replicas >= active;
        int minVoters = Since is not null || isOnEveryNode ? Math.Min(Settings.Replicas, active) : 1;
        if (active >= 3)
            return ZoneFit.ControllerVoters(this, Math.Max(minVoters, ControllersFor(active)), isUsable);

        // With fewer than three active nodes, inactive ones count too while they hold data, because a drain that cannot finish must not
        // leave the controller weaker than the data.
        int inactiveWithData = Members.Count(node =>
            node.State != NodeState.Active && Shards.Values.Any(on => !on.Id.IsController && on.IsOn(node.Id))
        );
        return Math.Max(minVoters, ControllersFor(Math.Min(3, active + inactiveWithData)));
    }

    /// <summary>
    /// Returns how many healthy voters must stay if this healthy voter leaves without a replacement. The caller must also check that a
    /// quorum stays.
    /// </summary>
    public int FewestVotersWithout(ShardRecord shard, NodeId voter) =>
        NeedsNoSuccessor(shard, voter) ? 1 : Math.Min(WantedVoters(shard.Id), Math.Max(3, Settings.Replicas));

    /// <summary>Tells whether the voter is being removed, and nothing needs copying because all nodes that stay already vote.</summary>
    public bool NeedsNoSuccessor(ShardRecord shard, NodeId voter) =>
        Nodes[voter].State == NodeState.Removing
        && AllThatStayVote(shard, voter)
        && WantedVoters(shard.Id) <= shard.Voters.Count(other => Nodes[other.Node].State == NodeState.Active);

    internal bool AllThatStayVote(ShardRecord shard, NodeId leaving) => StayingWithout(leaving).All(node => shard.VotesOn(node.Id));

    internal IEnumerable<NodeRecord> StayingWithout(NodeId leaving) =>
        Nodes.Values.Where(node => node.Id != leaving && node.State == NodeState.Active);

    /// <summary>
    /// Tells whether <see cref="ClusterSettings.AllReplicas"/> may be set. That needs a recent cluster version, unless the setting is there
    /// already, as it can be in a restored cluster.
    /// </summary>
    internal bool CanStoreAllReplicas()
    {
        return Version >= Feature.Growth.Version || Settings.AllReplicas is not null;
    }

    /// <summary>Returns the setting <c>replicas</c> after a node's removal, which lowers it under <c>--replicas all</c>.</summary>
    internal int ReplicasWithout(NodeId leaving, bool lowersReplicas) =>
        lowersReplicas ? Math.Clamp(StayingWithout(leaving).Count(), 1, Settings.Replicas) : Settings.Replicas;

    /// <summary>Tells whether a shard has a replica on the node, or may be about to get one there.</summary>
    public bool Uses(NodeId node) => Shards.Values.Any(shard => shard.IsOn(node)) || Open.Any(move => move.To == node);

    /// <summary>Returns the open operation that merges down or splits up to a given number of shards. There is at most one.</summary>
    internal ClusterOperation? OpenResizing() => Open.FirstOrDefault(static open => open.HasShardCount());

    public Comparison ComparisonOf(GroupId shard) => Comparisons.GetValueOrDefault(shard) ?? new Comparison(shard);

    public bool IsDisputed(GroupId shard) => Comparisons.GetValueOrDefault(shard) is { IsDisputed: true };

    /// <summary>Tells whether the shard's replica on the node is quarantined: it differs from the others, and must be replaced.</summary>
    public bool IsSetAside(ShardRecord shard, NodeId node) =>
        Comparisons.GetValueOrDefault(shard.Id) is { SetAside.Count: > 0 } found && found.SetAside.Contains(shard.Members.ReplicaOn(node));

    /// <summary>Tells whether the rules for large shards apply. Other clusters split and merge as in release 1.4.</summary>
    public bool HasLargeShards() =>
        Version >= Feature.LargeShards.Version
        && Settings is { MaxShardBytes: > ClusterSettings.InitialShardBytes, IsShardSizeInherited: false };

    public NodeRecord? NodeNamed(string name) => Nodes.Values.FirstOrDefault(node => node.Name == name);

    /// <summary>The node's name, or its id if this state does not know it.</summary>
    public string NameOf(NodeId node) => Nodes.GetValueOrDefault(node)?.Name ?? node.ToString();

    /// <inheritdoc cref="NodeRecord.MemberId"/>
    public ulong MemberIdOf(NodeId node) => Nodes.GetValueOrDefault(node)?.MemberId ?? node.Value;

    /// <summary>Returns the open operation that occupies the shard, or null.</summary>
    public ClusterOperation? OpenOn(GroupId shard) => Open.FirstOrDefault(operation => operation.Occupies(shard));

    /// <summary>Describes an open merge.</summary>
    public Kv.ShardMerge MergeOf(ClusterOperation merge) =>
        new(new(merge.Shard, merge.Epoch, Shards[merge.Shard].Range), new(merge.Source, merge.SourceEpoch, Shards[merge.Source].Range));

    /// <summary>Tells whether the shard has existed, and a merge or a recovery has given its hashes to another one.</summary>
    public bool HasRetired(GroupId shard) => shard.Value <= LastShardId && Expected(shard) is null;

    /// <summary>Returns the record of a shard, even of one that an open split is about to create. Returns null for any other ID.</summary>
    public ShardRecord? Expected(GroupId shard)
    {
        if (Shards.TryGetValue(shard, out ShardRecord? known))
            return known;
        ClusterOperation? split = Open.FirstOrDefault(operation => operation.Child == shard);
        return split is null ? null : Shards[split.Shard].Split(split.At, shard).Child;
    }

    /// <summary>
    /// Returns the state after the change, with the given <see cref="Number"/>. It does not check that the change was decided on this
    /// state, which the change names as its basis.
    /// </summary>
    public ClusterState With(ClusterChange change, ulong number)
    {
        HashSet<ulong> operationIds = [.. change.Operations.Select(operation => operation.Id)];
        IEnumerable<ClusterOperation> open = Open.Where(old => !operationIds.Contains(old.Id))
            .Concat(change.Operations.Where(operation => operation.IsOpen));
        IEnumerable<GroupId> shardIds = change
            .Shards.Select(shard => shard.Id)
            .Concat(change.Operations.Select(operation => operation.Child));
        GroupId[] merged =
        [
            .. change.Operations.Where(one => one is { Kind: OperationKind.Merge, State: OperationState.Done }).Select(one => one.Source),
        ];
        return new ClusterState(change.Settings ?? Settings)
        {
            Number = number,
            Version = Math.Max(Version, change.Version),
            Identity = change.Identity ?? Identity,
            LastOperationId = operationIds.Append(LastOperationId).Max(),
            LastShardId = shardIds.Select(id => id.Value).Append(LastShardId).Max(),
            Unstarted = change.Unstarted ?? Unstarted,
            Alarms = change.Alarms ?? Alarms,
            Comparisons = Comparisons.SetItems(change.Comparisons.Select(one => KeyValuePair.Create(one.Shard, one))).RemoveRange(merged),
            Since = change.Since ?? Since,
            Reopening = change.Reopening ?? Reopening,
            Nodes = Nodes.SetItems(change.Nodes.Select(node => KeyValuePair.Create(node.Id, node))),
            Shards = Shards.SetItems(change.Shards.Select(shard => KeyValuePair.Create(shard.Id, shard))).RemoveRange(merged),
            Open = [.. open.OrderBy(operation => operation.Id)],
            Ended = Retained([.. Ended, .. change.Operations.Where(operation => !operation.IsOpen)]),
        };
    }

    private static ImmutableArray<ClusterOperation> Retained(ClusterOperation[] ended)
    {
        IEnumerable<ClusterOperation> oldTransfers = ended.Where(one => one.Kind == OperationKind.Transfer).SkipLast(MaxTransfers);
        HashSet<ulong> forgotten = [.. oldTransfers.Select(one => one.Id)];
        return [.. ended.Where(one => !forgotten.Contains(one.Id)).TakeLast(MaxEndedOperations)];
    }

    /// <summary>Returns the shards that own keys, in the form that is used to route requests.</summary>
    public IEnumerable<ShardDescription> Descriptions() =>
        from shard in Shards.Values
        where !shard.Id.IsController
        let replicas = shard.Members.Members.Select(member => new ShardReplica(
            member.Replica.Value,
            NameOf(member.Node),
            shard.Members.IsVoter(member.Replica) ? ReplicaRole.Voter : ReplicaRole.Learner
        ))
        select new ShardDescription(shard.Id.Value, shard.Range, shard.Epoch, [.. replicas]) { Keyspace = shard.Keyspace };
}
