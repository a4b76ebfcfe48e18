using RaftKv.MultiRaft;

namespace RaftKv.Controller;

/// <summary>
/// Decides one command: the change that it makes to the cluster's state, and the answer to send once that change is committed. It is pure,
/// so a dry run makes the same decision and does not propose it.
/// </summary>
/// <remarks>
/// Most commands begin an <i>operation</i>, such as a move or a split, which is <i>open</i> until the cluster has carried it out or undone
/// it. A <i>split-up</i> or <i>merge-down</i>, together called resizing, is an operation that splits or merges shards until there are a
/// given number.
/// </remarks>
public sealed partial class Decision
{
    internal const string WithOneSequence =
        "all shards share one sequence of revisions: calls may span them, revisions have gaps, and writes need the controller's leader";

    private readonly ClusterView _view;
    private readonly ulong _requestId;
    private readonly ReplicaOrigin _localOrigin;

    /// <param name="requestId">
    /// A retried command has the same ID, and is answered with the operation that it began. 0 for a dry run.
    /// </param>
    /// <param name="outdated">
    /// The nodes that are not known to run this release. Only the command that finalizes an upgrade uses them.
    /// </param>
    /// <param name="localOrigin">
    /// Whether the number of replicas was chosen or is a default, according to this node's data directory. See
    /// <see cref="AgentOptions.ReplicaOrigin"/>.
    /// </param>
    public Decision(ClusterView view, Command command, ulong requestId = 0, string[]? outdated = null, ReplicaOrigin localOrigin = default)
    {
        _localOrigin = localOrigin;
        _view = view;
        _requestId = requestId;
        Change = new ClusterChange(view.State.Number);

        // The command says whether its sender runs with --replicas all, under which the number of replicas follows the number of nodes. The
        // cluster's settings may override that.
        bool replicatesEverywhere = command.Kind is CommandKind.Remove or CommandKind.RemoveMember
            ? State.Settings.RemovalLowersReplicas(command.ReplicatesEverywhere)
            : State.Settings.ReplicatesEverywhere(command.ReplicatesEverywhere);
        Result = Decide(command with { ReplicatesEverywhere = replicatesEverywhere }, outdated ?? []);
    }

    /// <summary>Empty if the command is refused, or has nothing left to do.</summary>
    public ClusterChange Change { get; }

    public CommandResult Result { get; }

    private ClusterState State => _view.State;

    private CommandResult Decide(Command command, string[] outdated)
    {
        // A Look only asks for the cluster's state, and changes nothing.
        if (command.Kind == CommandKind.Look)
            return Accepted(null);
        bool mayBeRepeated = _requestId != 0;
        if (mayBeRepeated && State.Operations.FirstOrDefault(known => known.RequestId == _requestId) is { } first)
            return Accepted(first);
        if (State.Version < Feature.Controller.Version)
            return CommandResult.TooEarly(State, "the controller");

        return command.Kind switch
        {
            CommandKind.Join when command.Joiner is { DiskId: not 0 } joiner => Join(joiner, command.ReplicatesEverywhere),
            CommandKind.Drain => OnNode(command.Node, Drain),
            CommandKind.Undrain => OnNode(command.Node, node => Undrain(node, command.ReplicatesEverywhere)),
            CommandKind.Remove => OnNode(command.Node, node => Remove(node, ReasonToRemove(node), command.ReplicatesEverywhere)),
            CommandKind.Move => OnNode(command.Node, from =>
                OnNode(command.To, to => OnShard(command.Shard, shard => Move(shard, from, to)))
            ),
            CommandKind.Split => OnShard(command.Shard, shard => Split(shard, command)),
            CommandKind.SplitUp => SplitUpTo(command.ShardCount, command.IsConfirmed),
            CommandKind.Merge => OnShard(command.Shard, shard => RefusalOfMerging() ?? Merge(shard)),
            CommandKind.MergeDown => MergeDownTo(command.ShardCount),
            CommandKind.Configure => Configure(command.Settings, command.IsConfirmed, isByOperator: command.Node.Length == 0),
            CommandKind.RaiseAlarm or CommandKind.DisarmAlarm when command.Alarm is { } alarm => SetAlarm(
                alarm,
                isRaised: command.Kind == CommandKind.RaiseAlarm
            ),
            CommandKind.SetQuota or CommandKind.RemoveQuota => QuotaChanges.RefusalOf(State, command) ?? ChangeQuota(command),
            CommandKind.Check => OnCompared(command.Shard, Check),
            CommandKind.Trust => OnNode(command.Node, node => OnCompared(command.Shard, shard => Trust(shard, node))),
            CommandKind.Finalize => FinalizeUpgrade(outdated),
            CommandKind.Cancel => Cancel(command.OperationId, command.ReplicatesEverywhere),
            CommandKind.NoteTransfer => OnNode(command.To, to =>
                Begin(Recorded(OperationKind.Transfer) with { Shard = command.Shard, To = to.Id })
            ),
            CommandKind.RemoveMember when MemberList.Find(State, command.Member!.Id) is { } started => RemoveStartedMember(
                command,
                started,
                outdated
            ),
            _ when command.Member is not null => ChangeMember(command),
            _ => new CommandResult(ErrorCode.BadArgument, $"a {command.Kind} without its arguments"),
        };
    }

    /// <summary>A member whose node has joined is removed like any other node.</summary>
    private CommandResult RemoveStartedMember(Command command, NodeRecord node, string[] outdated) =>
        Decide(command with { Kind = CommandKind.Remove, Node = node.Name }, outdated);

    /// <summary>Decides a command of etcd's member API.</summary>
    private CommandResult ChangeMember(Command command) => new MemberChanges(_view, Change, RecordNote).Decide(command);

    private CommandResult FinalizeUpgrade(string[] outdated)
    {
        if (State.Version < Releases.Newest.Version && outdated.Length > 0)
            return new(ErrorCode.UpgradeUnfinished, $"these nodes are not known to run the new release: {string.Join(", ", outdated)}");
        Change.Version = Releases.Newest.Version;

        // A cluster that chose a large shard size under an earlier release keeps that release's rules for splits and merges.
        if (Upgrade.InheritsShardSize(State, Change.Version))
            Change.Settings = State.Settings with { IsShardSizeInherited = true };
        return RecordNote("upgrade=final");
    }

    /// <summary>
    /// Calls <paramref name="decide"/> if the shard exists, has no open operation and is not disputed, or else refuses. A shard is disputed
    /// while its replicas differ and an operator has yet to choose the correct one.
    /// </summary>
    private CommandResult OnShard(GroupId group, Func<ShardStatus, CommandResult> decide)
    {
        ulong id = group.Value;
        if (!_view.Shards.TryGetValue(group, out ShardStatus? shard))
            return NoSuchShard(group);
        if (State.IsDisputed(shard.Id))
            return Refused($"shard {id} waits for {Phrases.AwaitedTrust(shard.Id)}");

        ClusterOperation? first = State.OpenOn(shard.Id);
        return first is null ? decide(shard) : new(ErrorCode.ShardBusy, $"shard {id} is busy with operation {first.Id}", first);
    }

    private CommandResult Move(ShardStatus status, NodeStatus from, NodeStatus to)
    {
        ShardRecord shard = status.Record;
        ulong id = shard.Id.Value;
        if (!shard.VotesOn(from.Id))
            return Refused($"shard {id} has no voter on node {from.Name}");
        if (shard.IsOn(to.Id))
            return Refused($"shard {id} has a replica on node {to.Name} already");
        if (!to.TakesReplicas)
            return Refused($"node {to.Name} is {(to.IsUp ? Phrases.Leaving(to) : Phrases.Health(to))}");
        if (to.Report!.RoomBytes <= status.Bytes)
            return Refused($"shard {id} takes {status.Bytes} bytes, and node {to.Name} has room for {Math.Max(0, to.Report.RoomBytes)}");
        if (LostQuorum(shard) is { } lost)
            return Refused(lost);

        NodeId[] voters = [.. shard.Voters.Select(voter => voter.Node)];
        if (CountZones(voters.Select(node => node == from.Id ? to.Id : node)) < CountZones(voters))
            return Refused($"shard {id} has a replica in zone {to.Record.Facts.Zone} already, and would be in fewer zones");
        return Begin(ClusterOperation.Move(shard, from.Id, to.Id, OperationReason.Operator));
    }

    private int CountZones(IEnumerable<NodeId> nodes) => NodeFacts.CountZones(nodes.Select(node => State.Nodes[node].Facts));

    private CommandResult Split(ShardStatus status, Command command)
    {
        ShardRecord shard = status.Record;
        ulong id = shard.Id.Value;
        if (shard.Id.IsController)
            return Refused("shard 0 is the controller, and owns no keys");

        // The cut is the hash at which the shard's range is divided.
        ulong? cut = command.ByLoad ? LoadCut.Of(status)?.At : command.At ?? shard.MiddleCut();
        if (cut is not { } wanted)
            return Refused($"no cut divides the load of shard {id}: it has none, or that of one key");

        ulong at = wanted - (wanted % ShardRecord.CutStep);
        if (!shard.CanCutAt(at))
            return Refused($"the cut {at:x16} is not inside {shard.Range} of shard {id}; cuts are multiples of 2^24");
        if (LostQuorum(shard) is { } lost)
            return Refused(lost);
        return BeginSplitting(ClusterOperation.Split(shard, at, OperationReason.Operator), command.IsConfirmed);
    }

    /// <summary>
    /// Begins splitting up to this number of shards. A script may repeat the request: it finds its own open operation, and succeeds if the
    /// cluster already has that many shards.
    /// </summary>
    private CommandResult SplitUpTo(int count, bool isConfirmed)
    {
        if (count is < 2 or > SplitUp.MaxShards)
            return new(ErrorCode.BadArgument, $"the number of shards is {count}, and must be 2 to {SplitUp.MaxShards}");
        bool isUpgraded = State.Version >= Feature.Growth.Version;
        if (!isUpgraded)
            return CommandResult.TooEarly(State, "a split up to a number of shards");
        if (State.OpenResizing() is { } first)
            return first.Kind == OperationKind.SplitUp && first.ShardCount == count ? Accepted(first) : BusyResizing(first);
        if (State.Open.FirstOrDefault(static open => open.Kind == OperationKind.Merge) is { } merge)
            return new(ErrorCode.ShardBusy, $"shard {merge.Source.Value} is being merged by operation {merge.Id}", merge);
        if (count < State.DataShards)
            return Refused($"the cluster has {State.DataShards} shards; to get fewer, run: shardctl shard merge --down-to {count}");
        return BeginSplitting(new ClusterOperation(OperationKind.SplitUp, OperationReason.Operator) { ShardCount = count }, isConfirmed);
    }

    /// <summary>Begins a split or split-up. Splitting the cluster's only shard cannot be undone, so the operator must confirm it.</summary>
    private CommandResult BeginSplitting(ClusterOperation planned, bool isConfirmed)
    {
        // With revisions=cluster, the first split also makes the shards take their revisions from the sequencer.
        bool adoptsSequencer =
            State is { HasOneShard: true, Revisions: RevisionScope.Cluster } && State.Version >= Feature.Sequence.Version;
        if (adoptsSequencer && isConfirmed)
            Change.Settings = State.Settings with { Revisions = RevisionScope.Cluster };
        if (!State.HasOneShard || isConfirmed)
            return Begin(planned);
        if (adoptsSequencer)
            return Refused(
                $"this is the only shard, and a split cannot be undone. Afterwards {WithOneSequence}. Confirm it with --confirm"
            );
        return Refused(
            "this is the only shard, and a split cannot be undone. Afterwards transactions and etcd's Range, DeleteRange and "
                + "Txn work only on one key or on keys with the same {tag}, and etcd's Compact and HashKV end. Watches of ranges, "
                + "leases and locks need a {tag} too: the others are cancelled, and their leases run out. Confirm it with --confirm"
        );
    }

    private CommandResult? RefusalOfMerging() => State.OpenResizing() is { } first ? BusyResizing(first) : Merges.RefusalOf(State);

    private static CommandResult BusyResizing(ClusterOperation open)
    {
        string doing = open.Kind == OperationKind.SplitUp ? "splitting the shards up" : "merging the shards down";
        return new(ErrorCode.ShardBusy, $"operation {open.Id} is {doing} to {open.ShardCount}", open);
    }

    /// <summary>A shard merges into its lower neighbour. The first shard has none, and absorbs its upper one.</summary>
    private CommandResult Merge(ShardStatus named)
    {
        if (named.Id.IsController)
            return Refused("shard 0 is the controller, and owns no keys");
        ShardStatus[] shards = Merges.InOrder(_view);
        int at = Math.Max(1, Array.FindIndex(shards, shard => shard.Id == named.Id));
        ShardStatus target = shards[at - 1];
        ShardStatus source = shards[at];

        // The caller has checked that the named shard is free. Its neighbour must be free too.
        GroupId neighbour = named.Id == source.Id ? target.Id : source.Id;
        return OnShard(neighbour, _ =>
        {
            int openMerges = State.Open.Count(static open => open.Kind == OperationKind.Merge);
            if (shards.Length - openMerges <= ClusterState.MinShardsAfterMerge)
                return Refused($"the open merges will leave {ClusterState.MinShardsAfterMerge} shards, which is the minimum");
            string? obstacle = LostQuorum(target.Record) ?? LostQuorum(source.Record) ?? Merges.ObstacleTo(_view, target, source);
            return obstacle is null
                ? Begin(ClusterOperation.Merge(target.Record, source.Record, OperationReason.Operator))
                : Refused(obstacle);
        });
    }

    private CommandResult MergeDownTo(int count)
    {
        if (count < ClusterState.MinShardsAfterMerge)
            return new(ErrorCode.BadArgument, $"the number of shards is {count}, and must be at least {ClusterState.MinShardsAfterMerge}");
        if (RefusalOfMerging() is { } refusal)
            return refusal;
        if (count >= State.DataShards)
            return Refused($"the cluster has {State.DataShards} shards, so there is nothing to merge down to {count}");
        if (MergeDown.ObstacleTo(_view, count) is { } obstacle)
            return Refused(obstacle);
        return Begin(new ClusterOperation(OperationKind.MergeDown, OperationReason.Operator) { ShardCount = count });
    }

    /// <summary>Returns a message if the shard has no healthy quorum, and otherwise null.</summary>
    private string? LostQuorum(ShardRecord shard)
    {
        int healthy = shard.Voters.Count(voter => _view.IsHealthy(shard, voter.Node));
        return healthy >= shard.Members.Incoming.Majority
            ? null
            : $"shard {shard.Id.Value} has no quorum: {healthy} of its {shard.Voters.Length} voters are healthy";
    }

    /// <summary>Validates and applies new values of settings. If one value is refused, none is applied.</summary>
    /// <param name="isByOperator">False if a starting node asks for the values because of its own options.</param>
    private CommandResult Configure(IReadOnlyList<(Setting Setting, long Value)> values, bool isConfirmed, bool isByOperator)
    {
        ClusterSettings settings = State.Settings;
        List<string> notes = [];

        // A command with as many values as there are basic settings (Replicas to Balance) comes from a program that writes the whole
        // configuration back. That program has not chosen the values that it leaves unchanged.
        bool isWrittenBack = values.Count(static one => one.Setting <= Setting.Balance) > (int)Setting.Balance;
        foreach (var (setting, value) in values)
        {
            var (name, min, max, unit) = ClusterSettings.Describe(setting);
            bool isAll = (setting, value) == (Setting.Replicas, ClusterSettings.EveryNode);
            bool isUntilCompact = (setting, value) == (Setting.HistoryMillis, 0);
            if ((value < min || value > max) && !isUntilCompact && !isAll)
                return new(ErrorCode.BadArgument, $"{name} is {value}{unit}, and must be {min} to {max}{unit}");

            // A setting is refused until the cluster has the version that introduced it. The exception is first-split in a cluster that was
            // bootstrapped or restored with it, and so already stores it.
            bool isStored = setting == Setting.FirstSplit && State.Settings.IsFirstSplitAutomatic;
            if (State.Version < ClusterSettings.VersionOf(setting) && !isStored)
                return CommandResult.TooEarly(State, $"the setting {name}");
            if (isAll && !State.CanStoreAllReplicas())
                return CommandResult.TooEarly(State, "replicas=all");

            // AllReplicas is true if an operator has chosen all, false if an operator has chosen a number, and null if none has chosen.
            if (setting == Setting.Replicas && !isByOperator && settings.AllReplicas == false)
                return Refused($"an operator has set replicas={settings.Replicas}");

            notes.Add($"{name}={TextOf(setting, value)}");
            if (isWrittenBack && (setting, value) == (Setting.Replicas, settings.Replicas))
                continue;
            if (isWrittenBack && (setting, value) == (Setting.MaxShardBytes, settings.MaxShardBytes))
                continue;
            if (setting == Setting.Replicas && isByOperator && RecordsChoiceOfReplicas())
                settings = settings with { AllReplicas = isAll, HasDefaultReplicas = false };

            // replicas=all is stored as the number of active nodes, and never lowers the current number.
            long stored = isAll ? Math.Max(settings.Replicas, Math.Min(State.ActiveNodes, max)) : value;
            settings = settings.With(setting, stored);
        }

        // A cluster of release 1.1 has no setting `revisions`, and normally gets one when an operator confirms its first split. Nobody
        // confirms an automatic split, so the setting is stored now.
        if (settings is { IsFirstSplitAutomatic: true, Revisions: null } && State.HasOneShard)
            settings = settings with { Revisions = State.Revisions };

        int active = State.ActiveNodes;
        if (settings.Replicas > Math.Max(active, State.Settings.Replicas))
            return Refused($"replicas is {settings.Replicas}, and only {active} nodes take replicas");
        if (settings.Revisions is { } scope && scope != State.Settings.Revisions && RefusalOf(scope, isConfirmed) is { } refusal)
            return refusal;

        // The history rule and the entry limit carry a version, their Number. A changed one gets a higher version than the one that it
        // replaces.
        if (settings.History != State.Settings.History)
            settings = settings with { History = settings.History! with { Number = State.Number + 1 } };
        if (settings.EntryLimit != State.Settings.EntryLimit)
            settings = settings with { EntryLimit = settings.EntryLimit with { Number = State.Number + 1 } };
        Change.Settings = settings;
        return RecordNote(string.Join(", ", notes));
    }

    /// <summary>
    /// Tells whether to record that an operator has chosen <c>replicas</c>. If the number was a default, the choice is recorded even before
    /// the upgrade is final, because <see cref="ReplicaChoice"/> would otherwise overrule it. That is safe, because no release before 1.6
    /// has run a cluster that knows its number to be a default.
    /// </summary>
    private bool RecordsChoiceOfReplicas() =>
        State.CanStoreAllReplicas() || ReplicaChoice.OriginOf(State, _localOrigin) == ReplicaOrigin.Default;

    /// <summary>Returns why the setting <c>revisions</c> cannot change to this scope now, or null if it can.</summary>
    private CommandResult? RefusalOf(RevisionScope scope, bool isConfirmed)
    {
        if (scope == RevisionScope.Shard && (State.Since is not null || State.IsAdopting))
            return Refused("revisions is cluster, and the shards have begun to share one sequence: there is no way back");
        if (State.Open.FirstOrDefault(static open => open.Kind == OperationKind.Split) is { } split)
            return new(ErrorCode.ShardBusy, $"shard {split.Shard.Value} is being split by operation {split.Id}", split);
        if (State.OpenResizing() is { } resizing)
            return BusyResizing(resizing);
        return State.HasOneShard || isConfirmed || scope == RevisionScope.Shard
            ? null
            : Refused($"revisions=cluster cannot be undone. Afterwards {WithOneSequence}. Confirm it with --confirm");
    }

    private static string TextOf(Setting setting, long value) =>
        setting switch
        {
            Setting.MaxShardBytes or Setting.HistoryBytes or Setting.EntryBytes => Phrases.Size(value),
            Setting.Replicas when value == ClusterSettings.EveryNode => "all",
            Setting.HistoryMillis when value == 0 => "until-compact",
            Setting.DownAfterMillis or Setting.HistoryMillis => Phrases.Time(value),
            Setting.Balance => value == 0 ? "off" : "on",
            Setting.Revisions => RevisionScopes.WordOf((RevisionScope)value),
            Setting.Leaders => LeaderPolicies.WordOf((LeaderPolicy)value),
            Setting.FirstSplit => FirstSplits.WordOf(value != 0),
            _ => $"{value}",
        };

    /// <summary>
    /// Raises or disarms an alarm. That is recorded like a change of settings, so operators see it, and a late retry of the command does
    /// nothing.
    /// </summary>
    private CommandResult SetAlarm(Alarm alarm, bool isRaised)
    {
        if (State.Version < Feature.Alarms.Version)
            return CommandResult.TooEarly(State, "alarms");
        if (State.Alarms.Contains(alarm) == isRaised)
            return Accepted(null);
        if (isRaised && State.Alarms.Count >= Alarm.MaxRaised)
            return Refused($"{State.Alarms.Count} alarms are raised, the limit is {Alarm.MaxRaised}");
        Change.Alarms = isRaised ? [.. State.Alarms, alarm] : [.. State.Alarms.Where(other => other != alarm)];
        string note = $"alarm {alarm.Name} of member {alarm.Member:x} {(isRaised ? "raised" : "disarmed")}";
        return RecordNote(note);
    }

    private CommandResult ChangeQuota(Command command)
    {
        Change.Settings = QuotaChanges.Apply(State.Settings, command);
        return RecordNote(QuotaChanges.TextOf(command));
    }

    /// <summary>Calls <paramref name="decide"/> if the shard exists and its replicas can be compared. Refuses otherwise.</summary>
    private CommandResult OnCompared(GroupId id, Func<ShardRecord, CommandResult> decide)
    {
        if (State.Version < Feature.ReplicaChecks.Version)
            return CommandResult.TooEarly(State, "the comparison of replicas");
        if (id.IsController)
            return Refused("shard 0 is the controller, and its replicas are not compared");

        return State.Shards.TryGetValue(id, out ShardRecord? shard) ? decide(shard) : NoSuchShard(id);
    }

    /// <summary>Queues a deep check, in which each replica of the shard hashes all its rows, unless one is already open.</summary>
    private CommandResult Check(ShardRecord shard)
    {
        if (State.ComparisonOf(shard.Id) is { Deep: null or { IsOpen: false } } last)
            Change.Comparisons.Add(last with { Deep = new DeepCheck(State.Number + 1, DeepState.Waiting, _view.WallMillis) });
        return Accepted(null);
    }

    /// <summary>Settles a dispute by declaring this node's replica correct. The replicas with other data are quarantined.</summary>
    private CommandResult Trust(ShardRecord shard, NodeStatus node)
    {
        ulong id = shard.Id.Value;
        Comparison disputed = State.ComparisonOf(shard.Id);
        if (!disputed.IsDisputed)
            return Refused($"shard {id} is not disputed, so there is no replica to choose");

        ReplicaHash[] voters = [.. disputed.Mismatch!.Hashes.Where(one => shard.Members.IsVoter(one.Member.Replica))];
        int chosen = Array.FindIndex(voters, one => one.Member.Node == node.Id);
        if (chosen < 0)
            return Refused(
                $"node {node.Name} has no voter of shard {id} that was compared; these have: {NamesOf(voters.Select(one => one.Member))}"
            );
        if (!_view.IsHealthy(shard, node.Id))
            return Refused($"the replica of shard {id} on node {node.Name} does not run, so it cannot be copied");

        Comparison settled = Verdicts.Trust(_view, shard, disputed, voters[chosen].Hash);
        Change.Comparisons.Add(settled);
        return RecordNote($"trust={node.Name} for shard {id}, and quarantine {NamesOf(settled.Mismatch!.Wrong)}");
    }

    private string NamesOf(IEnumerable<Member> members) =>
        string.Join(", ", members.Select(one => State.NameOf(one.Node)).Order(StringComparer.Ordinal));

    private CommandResult Cancel(ulong id, bool replicatesEverywhere)
    {
        if (State.Operations.FirstOrDefault(known => known.Id == id) is not { } operation)
            return new CommandResult(ErrorCode.NoSuchOperation, $"there is no operation {id}, or it ended long ago");
        if (operation.State is OperationState.Cancelling or OperationState.Undone)
            return Accepted(operation);
        if (operation.State == OperationState.Done)
            return Refused($"operation {id} is done");
        if (operation.Kind == OperationKind.Split)
            return Refused($"operation {id} is a split, which only goes forward");
        if (State.Nodes.GetValueOrDefault(operation.From) is { IsLost: true } lost && !operation.IsOnShard)
            return RefusedAsLost(lost);

        const string Note = "cancelled by an operator";
        if (operation.HasShardCount())
        {
            // A merge-down or split-up ends at once. The running merges of a merge-down are cancelled with it.
            var merges = State.Open.Where(open => MergeDown.IsPartOf(operation, open) && open.State == OperationState.Running);
            Change.Operations.AddRange(merges.Select(static merge => merge with { State = OperationState.Cancelling, Note = Note }));
            Change.Operations.Add(operation with { State = OperationState.Undone, Note = Note, EndedMillis = _view.WallMillis });
        }
        else if (operation.IsOnShard)
        {
            Change.Operations.Add(operation with { State = OperationState.Cancelling, Note = Note });
        }
        else
        {
            // The operation is a drain or a removal.
            Reactivate(_view.Nodes[operation.From], replicatesEverywhere, Note);
        }

        // Each branch has added the cancelled operation last.
        return Accepted(Change.Operations[^1]);
    }

    private CommandResult NoSuchShard(GroupId id) => new(ErrorCode.NoSuchShard, MergeExplanations.OfMissingShard(State, id));

    private CommandResult Begin(ClusterOperation planned) =>
        Accepted(Change.Begin(State, planned with { RequestId = _requestId }, _view.WallMillis));

    /// <summary>Lists a change that has no steps among the operations, as a change of settings with this description.</summary>
    private CommandResult RecordNote(string note) => Begin(Recorded(OperationKind.Configure) with { Note = note });

    /// <summary>Returns an operation that has no steps, and so is done as soon as it is recorded.</summary>
    private static ClusterOperation Recorded(OperationKind kind) => new(kind, OperationReason.Operator) { State = OperationState.Done };

    private static CommandResult Accepted(ClusterOperation? operation) => new(null, Operation: operation);

    private static CommandResult Refused(string why) => new(ErrorCode.ChangeRefused, why);
}
