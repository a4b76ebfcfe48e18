using RaftKv.Contracts;
using RaftKv.Controller;
using RaftKv.MultiRaft;
using RaftKv.Raft;

namespace RaftKv.Simulator;

/// <summary>Gives the controller commands all the time, through any node, and lets nodes join that are outside.</summary>
internal sealed class Administrator(World world, ClusterOracle cluster, SplitMix random)
{
    private const int MaxShards = 6;

    /// <summary>For so long a command that empties a node may still arrive.</summary>
    private const long CommandLifeMicros = 8_000_000;

    private long _emptiedAt = -CommandLifeMicros;

    private ClusterState State => cluster.Newest;

    /// <summary>The first split of a cluster that is not upgraded yet would leave each shard counting by itself.</summary>
    private bool MustNotSplit =>
        world.Options.HasSequence
        && State.HasOneShard
        && (State.Version < Feature.Sequence.Version || world.Options.HasAutomaticFirstSplit);

    public void Start()
    {
        Later();
        foreach (SimNode node in world.Nodes)
            world.After(random.Below(20_000_000), () => JoinWhenOutside(node));
    }

    /// <summary>Whether a disk may be lost for good now: every group has three voters, and is not about to have fewer.</summary>
    public bool CanLoseOne() =>
        State.Version >= Feature.Controller.Version
        && world.Now - _emptiedAt >= CommandLifeMicros
        && State.Members.All(node => node.State == NodeState.Active)
        && State.Members.Count() >= 3
        && State.Shards.Values.All(shard => shard.Voters.Length >= 3)
        && State.Open.All(open => open.Kind != OperationKind.Move || open.To != default);

    /// <summary>The node is dead. Mostly it comes back with an empty disk.</summary>
    public void Bury(SimNode node)
    {
        node.Die();

        // Shards wait for a new disk that comes soon. One that comes after down-after finds them being rebuilt elsewhere.
        long lateMicros = world.Options.NewDisksComeLate ? world.Options.Settings!.DownAfterMillis * 1000 : 0;
        if (random.Chance(750_000))
            world.After(lateMicros + random.Below(4_000_000), node.LeaveDiskBehind);
    }

    private void JoinWhenOutside(SimNode node)
    {
        world.After(random.Below(1_000_000), () => JoinWhenOutside(node));
        if (!node.IsOutside || world.Disaster is { HasStruck: true, IsOver: false })
            return;
        if (world.Members?.MayStart(node) == false)
            return;
        Ask(new Command(CommandKind.Join) { Joiner = node.Facts, ReplicatesEverywhere = world.Options.ReplicatesEverywhere }, result =>
        {
            if (world.Disaster is { HasStruck: true, IsOver: false })
                return;
            if (!node.IsOutside || result.Census?.State is not { } state)
                return;
            if (state.Nodes.GetValueOrDefault(node.Id)?.Facts.DiskId != node.Facts.DiskId)
                return;
            world.OnJoined(node);
            if (Admission.HasRemoved(state, node.Facts))
                node.LeaveDiskBehind();
            else
                node.Admit(state);
        });
    }

    private void Later() => world.After(1 + random.Below(2 * world.Options.CommandMicros), () =>
        {
            if (world.Disaster is { HasStruck: true })
                return;
            if ((world.IsQuiet ? Undrain() ?? Adopt() : Draw()) is { } command)
                Ask(command, _ => { });
            Later();
        });

    private Command? Draw()
    {
        if (world.Options.SpreadsLeaders && State.Version >= Feature.Gathering.Version && (State.GathersLeaders || random.Chance(50_000)))
            return new Command(CommandKind.Configure) { Settings = [(Setting.Leaders, (long)OtherPolicy)] };
        if (world.Options.HasAutomaticFirstSplit && State.HasOneShard && random.Chance(700_000))
            return new Command(CommandKind.Configure) { Settings = [(Setting.FirstSplit, 1), (Setting.MaxShardBytes, 4 * Limits.Kibi)] };
        ShardRecord shard = Any([.. State.Shards.Values])!;
        if (world.Options.HasSequence && State.Since is null && random.Chance(300_000))
            return Adopt() ?? (MustNotSplit ? null : Split(shard));
        if (world.Options.MergesOften && random.Chance(700_000) && !MustNotSplit)
            return random.Below(MaxShards) + 2 > State.DataShards ? Split(shard) : Merge(shard);
        return random.Below(20) switch
        {
            < 2 when world.Options.HasSequence => Merge(shard),
            < 7 => new Command(CommandKind.Move)
            {
                Shard = shard.Id,
                Node = State.NameOf(Any(shard.Voters).Node),
                To = Any([.. State.Members.Where(node => !shard.IsOn(node.Id))])?.Name ?? "nobody",
            },
            9
                when world.Options.Seed % 4 == 1
                    && State.Version >= Feature.Growth.Version
                    && State.Shards.Count < MaxShards
                    && !MustNotSplit => new Command(CommandKind.SplitUp) { ShardCount = State.DataShards + 2, IsConfirmed = true },
            < 10 when State.Shards.Count <= MaxShards && !MustNotSplit => Split(shard),
            10 when world.Options.ChangesMembers && world.Options.Seed % 4 == 1 && State.Version >= Feature.Growth.Version => new Command(
                CommandKind.Configure
            )
            {
                Settings = [(Setting.Replicas, world.Options.Replicas)],
            },
            _ when world.Options.ChangesMembers => null,
            < 14 => new Command(CommandKind.Cancel) { OperationId = Any(State.Open)?.Id ?? State.LastOperationId + 1 },
            < 15 => Empty(),
            < 16 when world.Growth is not null => null,
            < 16 => new Command(CommandKind.Configure) { Settings = [(Setting.Replicas, world.Options.Replicas + random.Below(2))] },
            < 17 when world.Dead is { IsOutside: false } dead => new Command(CommandKind.Remove) { Node = dead.Name },
            // Never less than the limits keep, which the clients' checks rely on.
            < 18 => new Command(CommandKind.Configure)
            {
                Settings =
                [
                    (Setting.HistoryMillis, random.Below(3) * World.Limits.HistoryMillis),
                    (Setting.HistoryRevisions, World.Limits.HistoryRevisions),
                ],
            },
            _ => Undrain(),
        };
    }

    private LeaderPolicy OtherPolicy => State.GathersLeaders ? LeaderPolicy.Spread : LeaderPolicy.Gather;

    private Command? Adopt() =>
        world.Options.HasSequence && State.Revisions == RevisionScope.Shard
            ? new Command(CommandKind.Configure) { Settings = [(Setting.Revisions, (long)RevisionScope.Cluster)], IsConfirmed = true }
            : null;

    private Command Merge(ShardRecord shard) =>
        random.Chance(850_000)
            ? new(CommandKind.Merge) { Shard = shard.Id }
            : new(CommandKind.MergeDown) { ShardCount = 2 + (int)random.Below(2) };

    private Command Split(ShardRecord shard) =>
        new(CommandKind.Split)
        {
            Shard = shard.Id,
            At = random.Chance(500_000)
                ? null
                : KeyHash.Of(System.Text.Encoding.UTF8.GetBytes(World.KeyName((int)random.Below(world.Options.Keys)))),
            ByLoad = random.Chance(300_000),
            IsConfirmed = true,
        };

    /// <summary>Not while another disk is lost: that would be two losses at once.</summary>
    private Command? Empty()
    {
        if (world.HasLoss)
            return null;
        _emptiedAt = world.Now;
        return new Command(random.Chance(500_000) ? CommandKind.Drain : CommandKind.Remove) { Node = Any([.. State.Members])!.Name };
    }

    /// <summary>Installers never take a removal back, unless none can end without a further machine, which a world does not have.</summary>
    private Command? Undrain() =>
        (!world.Options.ChangesMembers || State.Members.All(node => node.State == NodeState.Active || WaitsForSuccessor(node)))
        && Any([.. State.Members.Where(node => node.State != NodeState.Active && world.NodeOf(node.Id) != world.Dead)]) is { } emptied
            ? new Command(CommandKind.Undrain) { Node = emptied.Name }
            : null;

    /// <summary>
    /// A node that returns after it was removed as lost keeps its replicas while too few nodes are active. It waits for good if all of
    /// those already vote in one of its shards, and are no majority there, so that it cannot be released either.
    /// </summary>
    private bool WaitsForSuccessor(NodeRecord node)
    {
        NodeRecord[] active = [.. State.Members.Where(static other => other.State == NodeState.Active)];
        return node is { State: NodeState.Removing, IsReleased: false }
            && active.Length < State.Settings.Replicas
            && State.Open.All(static open => !open.IsOnShard)
            && State.Shards.Values.Any(NeedsNode);

        bool NeedsNode(ShardRecord shard) =>
            shard.VotesOn(node.Id)
            && shard.Voters.Length <= State.WantedVoters(shard.Id)
            && active.Length < shard.Members.Incoming.Majority
            && active.All(other => shard.VotesOn(other.Id));
    }

    private void Ask(Command command, Action<CommandResult> onDone) =>
        Any([.. world.Nodes.Where(node => node.IsRunning)])
            ?.Ask(command, result =>
            {
                world.Trace(() => $"administrator: {command.Kind}: {result.Error?.Code ?? "ok"} {result.Detail} {result.Operation?.Id}");
                if (!world.IsRecovered)
                    cluster.OnAnswer(result);
                onDone(result);
            });

    private T? Any<T>(IReadOnlyList<T> items) => items.Count == 0 ? default : items[(int)random.Below(items.Count)];
}
