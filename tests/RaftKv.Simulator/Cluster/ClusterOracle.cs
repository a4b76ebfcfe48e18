using RaftKv.Contracts;
using RaftKv.Controller;
using RaftKv.Kv;
using RaftKv.MultiRaft;
using RaftKv.MultiRaft.Wire;
using RaftKv.Raft;

namespace RaftKv.Simulator;

/// <summary>Checks every state that shard 0 applies, and that members change only as an open operation says.</summary>
internal sealed class ClusterOracle(World world, ClusterState initial)
{
    private readonly Dictionary<ulong, ulong> _hashes = [];
    private readonly Dictionary<int, ClusterState> _checked = [];
    private readonly SortedDictionary<ulong, ClusterOperation> _operations = [];
    private readonly HashSet<ulong> _requests = [];
    private readonly Dictionary<GroupId, AppliedMembers> _members = [];
    private readonly HashSet<RaftGroup> _replicas = [];
    private readonly Dictionary<(GroupId, ReplicaId), ulong> _disks = [];
    private readonly HashSet<(GroupId, ReplicaId)> _voters = [];

    /// <summary>By shard: the highest revision that it has counted by itself.</summary>
    private readonly Dictionary<GroupId, ulong> _counted = [];

    /// <summary>By sender and addressee: when a heartbeat last came through. By sender: the longest time without one.</summary>
    private readonly long[,] _heardAt = new long[world.Options.Nodes, world.Options.Nodes];

    private readonly long[] _longestSilence = new long[world.Options.Nodes];

    public ClusterState Initial { get; } = initial;

    /// <summary>The newest that any replica of shard 0 has applied.</summary>
    public ClusterState Newest { get; private set; } = initial;

    public SplitOracle Splits { get; } = new(world);

    public MergeOracle Merges => field ??= new(world, Splits.Map);

    public WatermarkOracle Watermarks { get; } = new(world);

    public IEnumerable<ClusterOperation> Operations => _operations.Values;

    public bool HasBegunToRemove(SimNode node) => Operations.Any(one => one.Kind == OperationKind.Remove && one.From == node.Id);

    public void OnFrame(SimNode from, SimNode to, FrameKind kind)
    {
        if (kind != FrameKind.NodeHeartbeat)
            return;
        if (to.Index < Initial.Nodes.Count || _heardAt[from.Index, to.Index] > 0)
            _longestSilence[from.Index] = Math.Max(_longestSilence[from.Index], world.Now - _heardAt[from.Index, to.Index]);
        _heardAt[from.Index, to.Index] = world.Now;
    }

    /// <summary>An operation that an operator is told of is committed.</summary>
    public void OnAnswer(CommandResult result)
    {
        if (result.Operation is not { } told)
            return;
        Invariant.Holds(
            _operations.TryGetValue(told.Id, out ClusterOperation? known) && IsSame(known, told),
            $"told of {told}, which is {known}"
        );
    }

    /// <summary>A replica lives once: not again behind its tombstone, and not on another disk once it may have voted.</summary>
    public void AfterStep(SimNode node, RaftGroup group)
    {
        Splits.AfterStep(group);
        if (!_replicas.Add(group))
            return;
        var replica = (group.Group, group.Replica);
        ulong disk = node.Facts.DiskId;
        Invariant.Holds(!node.Durability.HasTombstone(group.Group, group.Replica), $"{replica} lives on {node.Name} behind its tombstone");
        Invariant.Holds(_disks.GetValueOrDefault(replica, disk) == disk || !_voters.Contains(replica), $"{replica} lives on a second disk");
        _disks[replica] = disk;
    }

    public HeaderOracle Headers { get; } = new();

    public void AfterApply(SimNode node)
    {
        // Until the controller has seen all nodes upgraded, each may go back. That holds for the members of a shard of new nodes too.
        if (Newest.Version < Releases.Newest.Version)
        {
            byte level = Releases.OfProtocol(Releases.OfVersion(Math.Max(Newest.Version, Feature.Controller.Version)).Protocol).Level;
            Invariant.Holds(node.Host!.Machines.All(shard => shard.FeatureLevel <= level), $"{node.Name} cannot go back to level {level}");
        }

        if (node.Host!.Worker.MachineOf(GroupId.Controller) is ControllerMachine controller)
        {
            if (!ReferenceEquals(_checked.GetValueOrDefault(node.Index), controller.State))
                Check(_checked[node.Index] = controller.State);
            CheckMembers(GroupId.Controller, controller.Members);
        }

        foreach (KvStateMachine machine in node.Host.Machines.OfType<KvStateMachine>())
        {
            CheckMembers(machine.Group, machine.Members);
            Merges.AfterApply(machine);
            Splits.AfterApply(node, machine);
            if (machine.Meta.IsSequenced || machine.Meta.Revision <= _counted.GetValueOrDefault(machine.Group, 1UL))
                continue;
            _counted[machine.Group] = machine.Meta.Revision;
            CheckSharedHistory();
        }
    }

    /// <summary>A shard does not reach feature level 2 while it has a dead member that its leader has never met.</summary>
    private bool HasHeardAll(KvStateMachine shard) =>
        shard.Meta.HasBudget || world.Dead is not { } dead || !Newest.Shards[shard.Group].IsOn(dead.Id);

    /// <summary>
    /// What keeps the cluster from being at rest, with every shard placed as well as its nodes allow; null if nothing does.
    /// </summary>
    public string? Unsettled()
    {
        if (Newest.Version < Releases.Newest.Version)
            return "the cluster's version is not raised";
        if (Newest.IsAdopting || (world.Options.HasSequence && Newest.Revisions == RevisionScope.Shard))
            return "the shards have not all adopted the sequence";
        if (Newest.Open is [var open, ..])
            return $"{open} is open";
        foreach (SimNode node in world.Nodes.Where(node => node != world.Dead || node.IsOutside))
        {
            if (!node.IsRunning || node.Known!.Number != Newest.Number)
                return $"{node.Name} lacks map {Newest.Number}";
            if (Newest.Nodes[node.Id].State != NodeState.Active)
                return $"{node.Name} is not active";
            if (node.Host!.Worker.Stopped.Any())
                return $"{node.Name} has a damaged replica";
            if (Merges.Unsettled(node) is { } left)
                return left;
            foreach (
                KvStateMachine shard in node.Host.Machines.OfType<KvStateMachine>().Where(shard => Newest.Shards[shard.Group].IsOn(node.Id))
            )
            {
                if (EntryLimitOperator.Lacks(shard, Newest, world.Dead))
                    return $"{shard.Group} lacks the entry limit on {node.Name}";
                if (Newest.Settings.History is { } rule && shard.HistoryRule != rule && HasHeardAll(shard))
                    return $"{shard.Group} lacks {rule} on {node.Name}";
            }
        }

        int living = world.Nodes.Count(node => node != world.Dead);
        foreach (ShardRecord shard in Newest.Shards.Values)
        {
            int wanted = Newest.WantedVoters(shard.Id, node => node.Id != world.Dead?.Id);
            int healthy = shard.Voters.Count(voter => voter.Node != world.Dead?.Id);
            bool isPlaced = healthy >= Math.Min(wanted, living) && shard.Voters.Length <= Math.Max(wanted, shard.Id.IsController ? 2 : 1);
            if (!isPlaced || !shard.Learners.IsEmpty)
                return $"{shard} should have {wanted} voters";
            if (_members.TryGetValue(shard.Id, out AppliedMembers? applied) && applied.Epoch != shard.Epoch)
                return $"{shard} is {applied}";
        }

        return null;
    }

    private void Check(ClusterState state)
    {
        ByteWriter bytes = new();
        StateCodec.Write(bytes, state);
        ulong hash = XxHash64.Hash(bytes.Written);
        Invariant.Holds(_hashes.TryAdd(state.Number, hash) || _hashes[state.Number] == hash, $"there are two maps {state.Number}");
        if (state.Number <= Newest.Number)
            return;

        _ = new ShardMap(state.Descriptions()); // Throws unless the ranges tile the hash space.
        foreach (ShardRecord shard in state.Shards.Values)
        {
            Invariant.Holds(state.Open.Count(open => open.Occupies(shard.Id)) <= 1, $"{shard.Id} has two operations");
            foreach (Member member in shard.Members.Members)
                Invariant.Holds(state.Nodes[member.Node].State != NodeState.Removed, $"{shard} has a member on a removed node");
        }

        if (state.Version > Newest.Version)
            Invariant.Holds(
                world.HasHadFaults || world.Nodes.TrueForAll(node => node.Protocol >= Releases.OfVersion(state.Version).Protocol),
                "an older node is shut out"
            );
        if (state.Version > Newest.Version)
            world.Upgrader?.OnVersionRaised(Newest.Version);

        // The survivors of a disaster may not have heard of the identity.
        bool mayLackIdentity = Newest.Identity == 0 || (world.IsRecovered && state.Identity == 0);
        Invariant.Holds(mayLackIdentity || state.Identity == Newest.Identity, "the cluster's identity has changed");
        Invariant.Holds(
            (state.Identity != 0) == (state.Version >= Feature.BackupIdentity.Version),
            $"the cluster has the identity {state.Identity:x} at version {state.Version}"
        );
        EntryLimitOperator.Check(Newest, state);
        foreach (ClusterOperation operation in state.Operations)
            Check(state, operation);
        world.Members?.Check(Newest, state);
        world.Growth?.Check(state);
        Newest = state;
        CheckSharedHistory();
    }

    /// <summary>In the shared history a revision names one write, so two shards cannot both have counted up to it.</summary>
    private void CheckSharedHistory()
    {
        if (Newest.Since is not { } since)
            return;
        Invariant.Holds(
            _counted.Count(shard => shard.Value > since) <= 1,
            $"the history is shared since {since}, and shards have counted {string.Join(", ", _counted)}"
        );
    }

    private void Check(ClusterState state, ClusterOperation operation)
    {
        ClusterOperation? before = _operations.GetValueOrDefault(operation.Id);
        if (before == operation)
            return;
        world.Trace(() => $"controller: at {state.Number} from {state.NameOf(operation.From)} to {state.NameOf(operation.To)} {operation}");
        _operations[operation.Id] = operation;
        Invariant.Holds(before is null || (before.IsOpen && IsSame(before, operation)), $"{before} has become {operation}");
        Invariant.Holds(before is not null || operation.RequestId == 0 || _requests.Add(operation.RequestId), $"{operation} runs twice");
        if (before is null && operation.Reason == OperationReason.Down)
            ExpectMissed(world.NodeOf(operation.From));
        if (before is null && operation.Kind == OperationKind.Split)
            Splits.OnPlanned(operation, state.Shards[operation.Shard]);
        if (before is null && operation.Kind == OperationKind.Merge)
            Merges.OnPlanned(state.MergeOf(operation));
        if (operation is { Kind: OperationKind.Merge, IsOpen: false })
            Merges.OnEnded(operation);
        if (
            operation is not { Kind: OperationKind.Move, IsOpen: false }
            || !_members.TryGetValue(operation.Shard, out AppliedMembers? applied)
        )
            return;

        Configuration members = applied.Configuration;
        bool hasMoved =
            members.ReplicaOn(operation.From).IsNone && (operation.To == default || members.IsVoter(members.ReplicaOn(operation.To)));
        Invariant.Holds(
            hasMoved == (operation.State == OperationState.Done) && members.Incoming.Learners.IsEmpty,
            $"{operation} leaves {members}"
        );
    }

    private void ExpectMissed(SimNode node)
    {
        long lastHeard = world.Nodes.Where(other => other != node && !other.IsOutside).Min(other => _heardAt[node.Index, other.Index]);
        long millis = Math.Max(_longestSilence[node.Index], world.Now - lastHeard) * world.FastestClockPerMille / 1_000_000;
        Invariant.Holds(
            2 * millis >= Newest.Settings.DownAfterMillis,
            $"{node.Name} is replaced, and nobody has missed it for more than {millis} ms"
        );
    }

    private void CheckMembers(GroupId shard, AppliedMembers now)
    {
        AppliedMembers? before = _members.GetValueOrDefault(shard);
        if (before is not null && before.Epoch.ConfVersion >= now.Epoch.ConfVersion && before.Epoch.Version >= now.Epoch.Version)
            return;
        _members[shard] = now;
        foreach (Member voter in now.Configuration.Incoming.Voters)
            _voters.Add((shard, voter.Replica));
        if (before is null)
            return;

        ClusterOperation? open = Newest.OpenOn(shard);
        foreach (Member added in now.Configuration.Members.Except(before.Configuration.Members))
            Invariant.Holds(added.Node == open?.To, $"{shard} has gained {added}, and its operation is {open}");
        foreach (Member lost in before.Configuration.Members.Except(now.Configuration.Members))
            Invariant.Holds(lost.Node == open?.From || lost.Node == open?.To, $"{shard} has lost {lost}, and its operation is {open}");
    }

    private static bool IsSame(ClusterOperation one, ClusterOperation other) =>
        one with { State = other.State, Note = other.Note, EndedMillis = other.EndedMillis } == other;
}
