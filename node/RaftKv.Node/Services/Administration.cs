using RaftKv.Contracts;
using RaftKv.Contracts.Admin;
using RaftKv.Controller;
using RaftKv.Kv;
using RaftKv.MultiRaft;
using RaftKv.Node.Calls;
using RaftKv.Node.Cluster;
using RaftKv.Node.Native;
using RaftKv.Node.Options;
using RaftKv.Raft;

namespace RaftKv.Node.Services;

/// <summary>Shows what the controller knows, and changes the cluster. Every method throws <see cref="ApiException"/>.</summary>
internal sealed class Administration(
    ControllerClient controller,
    RequestDispatcher dispatcher,
    Access access,
    LiveMap map,
    NodeOptions options
)
{
    /// <summary>The longest wait for the controller to record a leadership transfer. A transfer must work without a controller.</summary>
    private const int RecordMillis = 2_000;

    /// <summary>The longest wait for the controller's leadership to follow the shards in <see cref="TryTransferAllAsync"/>.</summary>
    private const int SequencerMoveMillis = 3_000;
    private const int PollMillis = 100;

    /// <summary>
    /// A command that changes nothing. Like every command, it is answered with a census: the cluster's state and the nodes' reports.
    /// </summary>
    private static readonly Command s_look = new(CommandKind.Look);

    /// <summary>Returns this node's copy of the cluster state, without asking the controller.</summary>
    public ClusterState StateFor(in Caller caller)
    {
        access.Check(caller, AccessAction.Monitor);
        return controller.State;
    }

    /// <summary>Asks the controller for its current view of the cluster.</summary>
    public async Task<ClusterView> LookAsync(Caller caller, AccessAction action = AccessAction.Monitor)
    {
        access.Check(caller, action);
        return await ViewAsync(caller);
    }

    /// <summary>
    /// Submits a command to the controller. A dry run only runs the controller's decision code here, on a copy of its view.
    /// </summary>
    public Task<OperationInfo> ChangeAsync(Caller caller, Command command, bool isDryRun) =>
        OperateAsync(caller, ChangeText.Of(command, isDryRun), () => SubmitAsync(caller, command, isDryRun));

    /// <summary>Begins a deep check, which compares the data of a shard's replicas, unless one is already running.</summary>
    public Task<CheckInfo> CheckAsync(Caller caller, GroupId shard)
    {
        Command command = new(CommandKind.Check) { Shard = shard };
        return OperateAsync(caller, ChangeText.Of(command), async () =>
        {
            int leftMillis = caller.RemainingMillis;
            await ExpectReplicaComparisonsAsync(leftMillis);
            return CheckDocuments.Of(shard, Accepted(await controller.AskAsync(command, leftMillis)).Census!.ToView());
        });
    }

    /// <summary>
    /// Raises or disarms an alarm, and waits for the live nodes to learn of it. Returns false if there was no alarm to disarm.
    /// </summary>
    public Task<bool> SetAlarmAsync(Caller caller, Alarm alarm, bool isRaised)
    {
        Command command = new(isRaised ? CommandKind.RaiseAlarm : CommandKind.DisarmAlarm) { Alarm = alarm };
        return OperateAsync(caller, ChangeText.Of(command), () => SubmitAlarmAsync(caller, command, isRaised));
    }

    /// <summary>Transfers a shard's leadership. <c>Done</c> is null if the shard's answer is an error.</summary>
    /// <param name="to">Null: the node that can take over soonest.</param>
    public Task<(KvResponse Answer, TransferJson? Done)> TransferAsync(Caller caller, ShardDescription shard, string? to) =>
        OperateAsync(
            caller,
            ChangeText.OfTransfer(shard.Id, to, isDryRun: false),
            () => SubmitTransferAsync(caller, shard, to),
            errorOf: static result => result.Answer.Error
        );

    /// <summary>Transfers the controller's leadership, and with it the sequencer.</summary>
    /// <param name="to">Null: the node that can take over soonest.</param>
    public Task<TransferJson> TransferControllerAsync(Caller caller, string? to) =>
        OperateAsync(caller, ChangeText.OfTransfer(GroupId.Controller.Value, to, isDryRun: false), async () =>
        {
            (string leader, ulong term) = await MoveControllerLeaderAsync(caller, to);
            ulong? operationId = await RecordTransferAsync(GroupId.Controller, leader, caller.Deadline);
            return new TransferJson(GroupId.Controller.Value, leader, term, operationId);
        });

    /// <summary>Makes a dry run of a transfer: checks it against the controller's reports, and returns the current leader.</summary>
    public Task<TransferJson> PlanTransferAsync(Caller caller, GroupId id, string? to) =>
        OperateAsync(caller, ChangeText.OfTransfer(id.Value, to, isDryRun: true), () => JudgeTransferAsync(caller, id, to));

    /// <summary>
    /// Makes a member the leader of all shards in which it votes, and the sequencer too if it can be. Returns false if it can lead nothing.
    /// </summary>
    public Task<bool> TryTransferAllAsync(Caller caller, ulong memberId) =>
        OperateAsync(
            caller,
            $"transfer the leadership of all shards to member {memberId:x}",
            () => TrySubmitTransfersAsync(caller, memberId),
            errorOf: static isMember => isMember ? null : ErrorCode.NoSuchNode
        );

    /// <summary>Runs a change if the caller may operate the cluster, and records it in the audit log.</summary>
    /// <param name="errorOf">Finds the error in a result, for a change that reports its failure without throwing.</param>
    private Task<T> OperateAsync<T>(Caller caller, string what, Func<Task<T>> change, Func<T, ErrorCode?>? errorOf = null) =>
        access.ChangeAsync(caller, AccessAction.Operate, what, change, errorOf);

    private async Task<ClusterView> ViewAsync(Caller caller) =>
        Accepted(await controller.AskAsync(s_look, caller.TimeoutMillis)).Census!.ToView();

    /// <summary>
    /// Checks that the cluster supports the command, runs it or makes a dry run, and describes the operation with its risks.
    /// </summary>
    private async Task<OperationInfo> SubmitAsync(Caller caller, Command command, bool isDryRun)
    {
        int leftMillis = caller.RemainingMillis;

        // The settings from HistoryMillis on came with a later release than the others, so they need a higher cluster version.
        bool needsUpgrade = command.Settings.Any(one => one.Setting >= Setting.HistoryMillis);
        if (needsUpgrade && !await IsUpgradedAsync(leftMillis, needsAnswer: true))
            throw ApiException.TooEarly(controller.State, "this setting");
        command = command with { ReplicatesEverywhere = options.ReplicatesEverywhere };

        // Trust declares which replica is right after a comparison has found that they differ.
        if (command.Kind == CommandKind.Trust)
            await ExpectReplicaComparisonsAsync(leftMillis);

        // These commands are first decided here, as a trial. Only this node can probe a merge, by asking both shards whether it is
        // possible. A dry run of finalizing an upgrade must also name the nodes that still run an old release.
        ulong? oldestRevision = null;
        if (command.Kind is CommandKind.Finalize or CommandKind.Merge or CommandKind.MergeDown)
        {
            ClusterView before = await ViewAsync(caller);
            string[] outdated = await controller.OutdatedNodesAsync();
            CommandResult plan = Accepted(new Decision(before, command, outdated: outdated).Result);
            if (command.Kind == CommandKind.Merge)
                oldestRevision = await ProbeMergeAsync(caller, before.State, plan.Operation!);
            leftMillis = caller.RemainingMillis;
        }

        CommandResult result = Accepted(await controller.AskAsync(isDryRun ? s_look : command, leftMillis));
        ClusterView view = result.Census!.ToView();

        // The operation is looked up in the view, because the answer to a retried command holds an older state of it.
        OperationInfo operation = isDryRun
            ? OperationDocuments.Planned(view, Accepted(new Decision(view, command).Result).Operation!)
            : OperationDocuments.Find(result.Operation!.Id, view);
        long plannedReplicas = options.Resources.Memory.Replicas;
        string[] risks = [.. Risks.Of(view, command), .. Risks.OfMemory(view.State, command, dispatcher.NodeName, plannedReplicas)];
        return operation with { OldestRevision = oldestRevision, Warnings = risks.Length > 0 ? risks : null };
    }

    /// <summary>
    /// Asks the source and then the target whether they can merge, and throws if not. Returns the oldest revision that the merged shard
    /// would serve.
    /// </summary>
    private async Task<ulong> ProbeMergeAsync(Caller caller, ClusterState state, ClusterOperation planned)
    {
        ShardMerge merge = state.MergeOf(planned);
        KvResponse answer = await AskAsync(MergeProbe.ToSource(merge), merge.Source);
        if (MergeProbe.ToTarget(merge, answer) is { } request)
            answer = await AskAsync(request, merge.Target);
        MergeVerdict verdict = MergeProbe.VerdictOf(answer);

        // Since is the revision from which all shards use the sequencer. It is null while they count their own revisions.
        return verdict.Obstacle.Length == 0
            ? Math.Max(verdict.OldestRevision, Math.Max(state.Since ?? 0, 1))
            : throw new ApiException(ErrorCode.ChangeRefused, verdict.Obstacle);

        async Task<KvResponse> AskAsync(KvRequest step, MergeSide side)
        {
            KvResponse response = await dispatcher.CallAsync(step.Encode(), step.Operation, side.Range.Start, caller.Deadline);

            // The merge has not begun, so the caller must not be told that its outcome is unknown.
            return response.Error is { } error
                ? throw new ApiException(ErrorCode.ChangeRefused, $"shard {side.Shard.Value} could not check the merge ({error.Code})")
                : response;
        }
    }

    private async Task<bool> SubmitAlarmAsync(Caller caller, Command command, bool isRaised)
    {
        if (!await IsUpgradedAsync(caller.TimeoutMillis, needsAnswer: false))
        {
            if (isRaised)
                throw ApiException.TooEarly(controller.State, "alarms");
            return false;
        }

        CommandResult result = Accepted(await controller.AskAsync(command, caller.TimeoutMillis));
        await controller.SpreadAsync(caller.TimeoutMillis / 2);
        return isRaised || result.Operation is not null;
    }

    private async Task<(KvResponse Answer, TransferJson? Done)> SubmitTransferAsync(Caller caller, ShardDescription shard, string? to)
    {
        KvRequest transfer = KvRequest.TransferTo(NodeOf(to));
        KvResponse answer = await dispatcher.CallAsync(transfer.Encode(), transfer.Operation, shard.Range.Start, caller.Deadline);
        if (answer.Error is not null)
            return (answer, null);
        string leader = controller.State.NameOf(answer.LeaderHint);
        ulong? operationId = await RecordTransferAsync(new GroupId(shard.Id), leader, caller.Deadline);
        return (answer, new TransferJson(shard.Id, leader, answer.Term.Value, operationId));
    }

    /// <summary>Throws if the transfer would be refused. Otherwise returns the current leader and term.</summary>
    private async Task<TransferJson> JudgeTransferAsync(Caller caller, GroupId id, string? to)
    {
        _ = NodeOf(to); // This throws if there is no such node.
        ClusterView view = await ViewAsync(caller);
        // Just after a transfer, the old leader may have reported and the new one not yet. Wait for up to half of the remaining time.
        long until = (BootClock.NowMicros + caller.Deadline) / 2;
        while (ClusterDocuments.Shard(id, view).Leader is null && BootClock.NowMicros < until)
        {
            await Task.Delay(PollMillis, caller.Gone);
            view = await ViewAsync(caller);
        }

        ShardInfo shard = ClusterDocuments.Shard(id, view);
        if (shard.RefusalOfTransfer(to) is var (error, detail))
            throw new ApiException(error, detail);
        return new TransferJson(shard.Id, shard.Leader!, view.Shards[id].Report!.Term.Value, DryRun: true);
    }

    /// <summary>
    /// Asks the controller's leader to transfer its leadership, and returns once the next leader is known. The request is sent as the
    /// scheduler would send it, because no key routes to shard 0. A tenth of the caller's time is kept for the response.
    /// </summary>
    private async Task<(string Leader, ulong Term)> MoveControllerLeaderAsync(Caller caller, string? to)
    {
        TransferJson before = await JudgeTransferAsync(caller, GroupId.Controller, to);
        if (before.Leader == to)
            return PinLeader(before.Leader, new Term(before.Term));
        controller.MoveLeader(new LeaderMove(GroupId.Controller, NodeOf(before.Leader), NodeOf(to)), new Term(before.Term));
        long until = caller.Deadline - ((caller.Deadline - BootClock.NowMicros) / 10);
        while (BootClock.NowMicros + (PollMillis * 1000) < until)
        {
            await Task.Delay(PollMillis, caller.Gone);
            (NodeId? node, Term term) = await controller.LeadershipAsync((int)Math.Max(1, (until - BootClock.NowMicros) / 1000));
            if (node is null || term.Value <= before.Term)
                continue;
            string leader = controller.State.NameOf(node.Value);
            bool isWantedLeader = to is null ? leader != before.Leader : leader == to;
            if (isWantedLeader)
                return PinLeader(leader, term);
            break;
        }

        throw new ApiException(
            ErrorCode.TransferUnknown,
            $"{before.Leader} was asked to transfer its leadership, and the target was not seen to lead"
        );

        // A pin records that an operator has chosen this leader, so that the controller leaves the leadership there.
        (string, ulong) PinLeader(string leader, Term term)
        {
            controller.PinLeader(GroupId.Controller, NodeOf(leader), term);
            return (leader, term.Value);
        }
    }

    private async Task<bool> TrySubmitTransfersAsync(Caller caller, ulong memberId)
    {
        ClusterState state = controller.State;
        if (MemberList.Find(state, memberId) is not { Id: var to, IsLearner: false })
            return false;

        // The map may know of a split before the state does, so ranges are compared instead of IDs.
        ShardRecord[] votedIn = [.. state.Shards.Values.Where(shard => !shard.Id.IsController && shard.VotesOn(to))];
        foreach (ShardDescription shard in map.Current.Shards.Where(shard => votedIn.Any(one => one.Range.Contains(shard.Range.Start))))
            await dispatcher.AskAsync(caller, KvRequest.TransferTo(to), shard.Range.Start);

        // The cluster uses a sequencer only if Since is set. That role goes with the leadership of the controller.
        bool canBeSequencer = state.Since is not null && state.Shards[GroupId.Controller].VotesOn(to);
        if (!canBeSequencer)
            return votedIn.Length > 0;
        try
        {
            Caller briefly = caller with { Expiry = Math.Min(caller.Expiry, BootClock.DeadlineIn(SequencerMoveMillis)) };
            await MoveControllerLeaderAsync(briefly, state.NameOf(to));
        }
        catch (ApiException) when (votedIn.Length > 0)
        {
            // The shards have moved, which is all that the call promises. The controller may be holding an election just now.
        }

        return true;
    }

    /// <summary>Returns the result, or throws if it is an error.</summary>
    internal static CommandResult Accepted(CommandResult result) => result.Error is null ? result : throw ApiException.Of(result);

    /// <summary>
    /// Tells whether the cluster's version has the history settings, alarms and replica comparisons. Before it says no, it asks the
    /// controller, because a cluster that has just started may be about to raise its version.
    /// </summary>
    /// <param name="needsAnswer">Whether to throw if the controller does not answer.</param>
    private async Task<bool> IsUpgradedAsync(int timeoutMillis, bool needsAnswer)
    {
        if (controller.State.Version < Feature.HistorySettings.Version)
        {
            CommandResult look = await controller.AskAsync(s_look, timeoutMillis);
            if (needsAnswer)
                Accepted(look);
        }

        return controller.State.Version >= Feature.HistorySettings.Version;
    }

    private async Task ExpectReplicaComparisonsAsync(int timeoutMillis)
    {
        if (!await IsUpgradedAsync(timeoutMillis, needsAnswer: true))
            throw ApiException.TooEarly(controller.State, "the comparison of replicas");
    }

    /// <summary>
    /// Records a finished transfer as an operation, and returns its ID, or null if the controller does not answer in time. It waits for at
    /// most half of the remaining time, and leaves the rest for the response.
    /// </summary>
    private async Task<ulong?> RecordTransferAsync(GroupId shard, string leader, long deadline)
    {
        int millis = (int)Math.Min(RecordMillis, (deadline - BootClock.NowMicros) / 2_000);
        if (millis <= 0 || controller.State.Version < Feature.Controller.Version)
            return null;
        Task<CommandResult> asked = controller.AskAsync(new Command(CommandKind.NoteTransfer) { Shard = shard, To = leader }, millis);
        // The command's own timeout is noticed only at a tick, which may come after the deadline.
        return await Task.WhenAny(asked, Task.Delay(millis)) == asked ? (await asked).Operation?.Id : null;
    }

    /// <summary>Returns the ID of the named member, or the default ID for null. Throws if there is no such member.</summary>
    private NodeId NodeOf(string? name)
    {
        if (name is null)
            return default;
        string[] names = [.. controller.State.Members.Select(node => node.Name).Order(StringComparer.Ordinal)];
        return names.Contains(name)
            ? new NodeId(NodeIdentity.IdOf(name))
            : throw new ApiException(ErrorCode.NoSuchNode, $"there is no node '{name}'; there are {string.Join(", ", names)}");
    }
}
