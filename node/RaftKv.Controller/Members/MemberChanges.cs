using RaftKv.MultiRaft;

namespace RaftKv.Controller;

/// <summary>
/// Decides etcd's calls that add, update, promote and remove members. None of them changes a Raft group: the scheduler does that, as for
/// any other node. A member is "unstarted" from its addition until its node joins.
/// </summary>
/// <param name="record">Records the change as an operation with this description, and returns the command's answer.</param>
/// <param name="change">Collects what a command changes in the cluster's state. It becomes an entry in the controller's log.</param>
public sealed class MemberChanges(ClusterView view, ClusterChange change, Func<string, CommandResult> record)
{
    public const int MaxUnstarted = 16;

    public static readonly CommandResult NotInSync = Refused("the learner is not running, or has not caught up", MemberRefusal.NotInSync);
    private static readonly CommandResult s_notLearner = Refused("the member is not a learner", MemberRefusal.NotLearner);
    private static readonly CommandResult s_urlTaken = Refused("another member has this peer URL", MemberRefusal.UrlTaken);

    private ClusterState State => view.State;

    /// <summary>
    /// Lets a node that has joined or been promoted take replicas. Under <c>--replicas all</c>, it gets a replica of every shard.
    /// </summary>
    internal static void Activate(ClusterState state, ClusterChange change, NodeRecord node, bool replicatesEverywhere)
    {
        if (replicatesEverywhere)
            RaiseReplicas(state, change);

        // If nobody has chosen the number of replicas, it rises to the default as soon as there are enough nodes.
        if (state.Settings.HasDefaultReplicas)
            change.Settings = ReplicaChoice.Raised(change.Settings ?? state.Settings, state.ActiveNodes + 1);
        NodeRecord active = node with { State = NodeState.Active };
        ClusterState after = state with { Settings = change.Settings ?? state.Settings, Nodes = state.Nodes.SetItem(node.Id, active) };

        // The node counts as catching up while some group still needs it as a voter. Older cluster versions do not record that.
        bool catchesUp = state.Version >= Feature.Members.Version && !MemberList.HasCaughtUp(after, node.Id);
        change.Nodes.Add(active with { IsCatchingUp = catchesUp });
    }

    /// <summary>Makes the setting <c>replicas</c> cover one more active node.</summary>
    internal static void RaiseReplicas(ClusterState state, ClusterChange change)
    {
        int replicas = Math.Min(state.ActiveNodes + 1, ClusterSettings.MaxReplicas);
        if (replicas > state.Settings.Replicas)
            change.Settings = state.Settings with { Replicas = replicas };
    }

    /// <summary>Validates a command on a member, adds its effect to the change, and returns its answer.</summary>
    internal CommandResult Decide(Command command)
    {
        MemberEntry asked = command.Member!;
        MemberEntry? unstarted = State.Unstarted.FirstOrDefault(entry => entry.Id == asked.Id);
        NodeRecord? node = MemberList.Find(State, asked.Id);
        if (command.Kind != CommandKind.AddMember && unstarted is null && node is null)
            return new(ErrorCode.NoSuchNode, $"there is no member {asked.Id:x}");

        bool isUpgraded = State.Version >= Feature.Members.Version;
        if (!isUpgraded)
            return CommandResult.TooEarly(State, "the calls that add and change members");
        if (asked.Addresses.Any(address => IsTaken(address, except: asked.Id)))
            return s_urlTaken;
        return command.Kind switch
        {
            CommandKind.AddMember => unstarted is null && node is null ? Add(asked) : Refused($"member {asked.Id:x} exists"),
            CommandKind.UpdateMember => Update(asked, node),
            CommandKind.PromoteMember when node is not null => Promote(node, command.ReplicatesEverywhere),
            CommandKind.PromoteMember => unstarted!.IsLearner ? NotInSync : s_notLearner,

            // Only an unstarted member is removed here. The class Decision removes a member that has joined, like any other node.
            _ => Remove(unstarted!),
        };
    }

    private static CommandResult Refused(string why, MemberRefusal refusal = MemberRefusal.None) =>
        new(ErrorCode.ChangeRefused, why) { MemberRefusal = refusal };

    private bool IsTaken(string address, ulong except) =>
        State.Unstarted.Any(entry => entry.Id != except && entry.IsAt(address))
        || MemberList
            .Of(State)
            .Any(node =>
                node.MemberId != except
                && (node.Facts.PeerAddress.Equals(address, StringComparison.OrdinalIgnoreCase) || node.Entry?.IsAt(address) == true)
            );

    private CommandResult Add(MemberEntry entry)
    {
        if (State.Unstarted.Count >= MaxUnstarted)
            return Refused($"{State.Unstarted.Count} added members have not started, and the limit is {MaxUnstarted}: remove one");
        change.Unstarted = [.. State.Unstarted, entry];
        return record($"new-{(entry.IsLearner ? "learner" : "member")}={entry.Id:x} at {entry.PeerUrls}");
    }

    private CommandResult Update(MemberEntry asked, NodeRecord? node)
    {
        if (node is null)
            change.Unstarted = [.. State.Unstarted.Select(entry => entry.Id == asked.Id ? Updated(entry) : entry)];
        else
            change.Nodes.Add(node with { Entry = Updated(node.Entry ?? asked) });
        return record($"peer-urls={asked.PeerUrls} for member {asked.Id:x}");

        MemberEntry Updated(MemberEntry entry) => entry with { PeerUrls = asked.PeerUrls };
    }

    private CommandResult Remove(MemberEntry unstarted)
    {
        change.Unstarted = [.. State.Unstarted.Where(entry => entry != unstarted)];
        return record($"state=removed for unstarted member {unstarted.Id:x}");
    }

    /// <summary>
    /// Promotes a learner in two commands. The first lets the node take replicas. A later one, sent when the node has caught up, completes
    /// the promotion.
    /// </summary>
    /// <remarks>
    /// Installers repeat the call until it succeeds. If the promotion completed by itself, they would get
    /// <see cref="MemberRefusal.NotLearner"/> forever.
    /// </remarks>
    private CommandResult Promote(NodeRecord node, bool replicatesEverywhere)
    {
        if (node.State == NodeState.Learner)
        {
            if (!view.Nodes[node.Id].IsUp)
                return NotInSync;
            Activate(State, change, node, replicatesEverywhere);
            return record($"state=active for learner {node.Name}");
        }

        // The promotion has begun, and cannot be completed yet. This answer has neither an error nor an operation.
        if (node.IsCatchingUp)
            return new CommandResult(null);

        // A member entry's IsLearner stays set until a caller is told that the promotion is complete, which this second command does.
        if (node is not { State: NodeState.Active, Entry.IsLearner: true })
            return s_notLearner;
        change.Nodes.Add(node with { Entry = node.Entry with { IsLearner = false } });
        return record($"role=voter for {node.Name}");
    }
}
