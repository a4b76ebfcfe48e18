using RaftKv.Contracts;
using RaftKv.MultiRaft;
using RaftKv.Raft;

namespace RaftKv.Controller.Tests;

public sealed class DecisionTests
{
    private readonly Script _script = new("nodes a,zone=x b,zone=y c,zone=z d,zone=z; shards abc abc abc");

    private ClusterState State => _script.Cluster.State;

    [Theory]
    [InlineData("", "move 1 d a", "shard 1 has no voter on node d")]
    [InlineData("", "move 1 a b", "on node b already")]
    [InlineData("", "move 1 a d", "would be in fewer zones")]
    [InlineData("silence d", "move 1 c d", "node d is suspect")]
    [InlineData("ask drain d", "move 1 c d", "node d is draining")]
    [InlineData("shard 1 size 2; room d 1", "move 1 c d", "takes 2097152 bytes, and node d has room for 1048576")]
    [InlineData("silence a; damage 1 b 0", "move 1 c d", "no quorum: 1 of its 3")]
    [InlineData("silence a; silence b", "split 1", "no quorum")]
    [InlineData("silence a; silence b", "remove a", "no quorum")]
    [InlineData("", "split 0", "owns no keys")]
    [InlineData("", "split 1 at 8000000000000000", "is not inside")]
    [InlineData("", "split 2 at 8000000000ffffff", "is not inside")]
    [InlineData("", "split 1 by-load", "no cut divides")]
    [InlineData("new; nodes a; shards a a", "split 1", "--confirm")]
    [InlineData("silence d", "remove a", "needs 3 nodes, and without a only 2")]
    [InlineData("", "set Replicas 5", "only 4 nodes")]
    [InlineData("ask split 1", "cancel 1", "only goes forward")]
    [InlineData("ask move 1 c d; pass 5", "cancel 1", "is done")]
    [InlineData("", "join a 2 a:1", "running with another disk")]
    [InlineData("", "join e 2 a:1", "peer address of node a")]
    public void A_refusal_gives_its_reason(string setup, string request, string reason)
    {
        _script.Run(setup);
        CommandResult result = Ask(request);
        Assert.Equal(ErrorCode.ChangeRefused, result.Error);
        Assert.Contains(reason, result.Detail, StringComparison.Ordinal);
    }

    [Fact]
    public void Unknown_things_and_bad_values_have_their_own_codes()
    {
        Assert.Equal(ErrorCode.NoSuchNode, Ask("drain e").Error);
        Assert.Equal(ErrorCode.NoSuchShard, Ask("split 3").Error);
        Assert.Equal(ErrorCode.NoSuchOperation, Ask("cancel 1").Error);
        Assert.Equal(ErrorCode.BadArgument, Ask("join e 0 e:1").Error);
        Assert.Equal(new CommandResult(ErrorCode.BadArgument, "replicas is 0, and must be 1 to 9"), Ask("set Replicas 0"));
    }

    [Fact]
    public void Before_the_upgrade_is_finished_one_can_only_look()
    {
        _script.Cluster.State = State with { Version = 1 };
        Assert.Equal(ErrorCode.UpgradeUnfinished, Ask("split 1").Error);
        Assert.Null(_script.Ask(new Command(CommandKind.Look)).Error);
    }

    [Fact]
    public void Several_shards_adopt_one_sequence_only_when_upgraded_and_confirmed_and_for_good()
    {
        Command adopt = new(CommandKind.Configure) { Settings = [(Setting.Revisions, (long)RevisionScope.Cluster)], IsConfirmed = true };
        Assert.Equal(ErrorCode.UpgradeUnfinished, _script.Ask(adopt).Error);
        _script.Cluster.State = State with { Version = Feature.Budget.Version };
        Assert.Contains("--confirm", _script.Ask(adopt with { IsConfirmed = false }).Detail, StringComparison.Ordinal);
        Assert.False(State.IsAdopting);
        Assert.Null(_script.Ask(adopt).Error);
        Assert.True(State.IsAdopting);
        Assert.Contains("no way back", Ask("set Revisions 0").Detail, StringComparison.Ordinal);
    }

    [Fact]
    public void A_busy_shard_names_the_first_operation()
    {
        ClusterOperation? first = Ask("move 1 c d").Operation;
        Assert.Equal(new CommandResult(ErrorCode.ShardBusy, "shard 1 is busy with operation 1", first), Ask("split 1"));
    }

    [Fact]
    public void A_hand_over_is_recorded_once_and_leaves_the_shards_open_operation_alone()
    {
        ClusterOperation move = Ask("move 1 c d").Operation!;
        Command note = new(CommandKind.NoteTransfer) { Shard = move.Shard, To = "b" };
        ClusterOperation noted = _script.Ask(note, requestId: 7).Operation!;
        Assert.Equal((OperationKind.Transfer, OperationState.Done), (noted.Kind, noted.State));
        Assert.Equal((move.Shard, Script.Id("b")), (noted.Shard, noted.To));
        Assert.Equal(noted, _script.Ask(note, requestId: 7).Operation);
        Assert.Equal([move, noted], State.Operations.OrderBy(operation => operation.Id));
    }

    [Fact]
    public void A_repeated_command_finds_its_operation_even_after_the_end()
    {
        Ask("split 1", requestId: 7);
        _script.Run("pass 5");
        Assert.Equal(Assert.Single(State.Ended), Ask("split 1", requestId: 7).Operation);
        Assert.Empty(State.Open);
    }

    [Fact]
    public void Splits_cut_at_a_step_and_get_children_of_their_own()
    {
        _script.Run("ask split 1 at 1234567890abcdef; ask split 2");
        Assert.Equal([(0x1234567890000000UL, 3UL), (0xc000000000000000UL, 4UL)], State.Open.Select(open => (open.At, open.Child.Value)));
    }

    [Fact]
    public void A_removal_takes_the_place_of_a_drain_and_cancelling_it_makes_the_node_active()
    {
        _script.Run("ask drain c; ask drain c; ask remove c");
        Assert.Equal(OperationKind.Remove, Assert.Single(State.Open).Kind);
        Assert.Equal(NodeState.Removing, State.NodeNamed("c")!.State);
        Assert.Equal(OperationState.Undone, Ask("cancel 2").Operation!.State);
        Assert.Equal(NodeState.Active, State.NodeNamed("c")!.State);
    }

    [Fact]
    public void A_new_disk_under_a_known_name_joins_only_when_the_old_one_is_removed()
    {
        NodeId node = Script.Id("d");
        Assert.Equal(new CommandResult(null), Ask("join d 1 d:1"));
        _script.Run("silence d");
        Assert.Null(Ask("join d 2 d:1").Operation);
        Assert.Equal(NodeState.Active, State.Nodes[node].State);
        _script.Run("pass 300");
        Assert.Equal(OperationReason.NewDisk, Ask("join d 2 d:1").Operation!.Reason);
        Assert.Equal(1UL, State.Nodes[node].Facts.DiskId);

        _script.Cluster.Commit(Bookkeeping.Of(_script.Cluster.View()));
        Assert.Equal(ErrorCode.ChangeRefused, Ask("join d 1 d:1").Error);
        Assert.Equal(OperationKind.Join, Ask("join d 2 d:1").Operation!.Kind);
        Assert.Equal(new NodeRecord(new NodeFacts("d", 2, "d:1"), JoinedAt: State.Number), State.Nodes[node]);
    }

    private CommandResult Ask(string request, ulong requestId = 0) => _script.Ask(Script.Parse(request.Split(' ')), requestId);
}
