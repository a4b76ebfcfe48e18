using RaftKv.MultiRaft;
using RaftKv.MultiRaft.Wire;

namespace RaftKv.Controller.Tests;

/// <summary>A cluster begins as the node a with one replica, and others join.</summary>
public sealed class ReplicaChoiceTests
{
    private readonly Script _script = new("nodes a; shards a a*2; ask set Replicas 1");
    private ReplicaOrigin _local = ReplicaOrigin.Default;

    private ClusterState State => _script.Cluster.State;

    private int Replicas => State.Settings.Replicas;

    [Fact]
    public void A_default_stays_with_two_nodes_and_rises_as_the_third_joins()
    {
        Reach(Releases.V1_7);
        _local = ReplicaOrigin.Unknown; // Any node may lead from now on.
        Join("b");
        Assert.Equal(1, Replicas);
        _script.Run("ask join c 3 c:1");
        Assert.Equal(3, Replicas);
        Assert.True(State.NodeNamed("c")!.IsCatchingUp);
    }

    [Fact]
    public void A_node_that_is_drained_counts_only_when_it_returns()
    {
        Reach(Releases.V1_7);
        Join("b");
        _script.Cluster.Commit(new(State.Number) { Nodes = [State.NodeNamed("b")! with { State = NodeState.Draining }] });
        Join("c");
        Assert.Equal(1, Replicas);
        _script.Cluster.Commit(new(State.Number) { Nodes = [State.NodeNamed("b")! with { State = NodeState.Active }] });
        Update();
        Assert.Equal(3, Replicas);
    }

    [Fact]
    public void A_held_cluster_grows_and_records_nothing_new()
    {
        Reach(Releases.V1_2);
        Join("b", "c");
        Assert.Equal(new ClusterSettings(3), State.Settings);
    }

    [Fact]
    public void A_number_from_the_options_stays()
    {
        _local = ReplicaOrigin.Chosen;
        Reach(Releases.V1_2);
        Join("b", "c");
        Assert.Equal(1, Replicas);
        Assert.False(ReplicaChoice.IsUnconfirmed(State));
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void A_number_from_the_operator_stays(bool isHeld)
    {
        Reach(isHeld ? Releases.V1_2 : Releases.V1_7);
        _script.Cluster.Commit(new Decision(_script.Cluster.View(), Script.Parse(["set", "Replicas", "1"]), localOrigin: _local).Change);
        Join("b", "c");
        Reach(Releases.V1_7);
        Assert.Equal(1, Replicas);
    }

    [Fact]
    public void An_old_cluster_that_has_grown_waits_for_the_operator()
    {
        _local = ReplicaOrigin.Unknown;
        Reach(Releases.V1_7);
        Join("b");
        Assert.False(ReplicaChoice.IsUnconfirmed(State));
        Join("c");
        Assert.Equal((1, true), (Replicas, ReplicaChoice.IsUnconfirmed(State)));
        _script.Cluster.Commit(new(State.Number) { Settings = State.Settings with { AllReplicas = false } });
        Assert.False(ReplicaChoice.IsUnconfirmed(State));
    }

    [Fact]
    public void Three_initial_members_with_one_replica_have_chosen_it()
    {
        _local = ReplicaOrigin.Unknown;
        _script.Run("nodes b c");
        Reach(Releases.V1_4);
        Assert.Equal((null, false), (State.Settings.AllReplicas, ReplicaChoice.IsUnconfirmed(State)));
        Reach(Releases.V1_7);
        Assert.Equal((1, false), (Replicas, State.Settings.AllReplicas));
    }

    [Fact]
    public void A_number_that_a_removal_has_lowered_is_no_choice()
    {
        _local = ReplicaOrigin.Unknown;
        _script.Run("nodes b c; ask set Replicas 3");
        Reach(Releases.V1_7);
        Command removal = new(CommandKind.Remove) { Node = "c", ReplicatesEverywhere = true };
        _script.Cluster.Commit(new Decision(_script.Cluster.View(), removal).Change);
        Update();
        Assert.Equal(2, Replicas);

        Command join = new(CommandKind.Join) { Joiner = new NodeFacts("d", 7, "d:1"), ReplicatesEverywhere = true };
        _script.Cluster.Commit(new Decision(_script.Cluster.View(), join).Change);
        Assert.Equal(3, Replicas);
    }

    private void Reach(Release release) => Update(release.Version);

    private void Join(params string[] names)
    {
        foreach (string name in names)
        {
            _script.Run($"ask join {name} 7 {name}:1");
            NodeFacts joined = State.NodeNamed(name)!.Facts;
            _script.Cluster.Nodes.Add(joined.Id, new ModelNode(joined));
            Update();
        }
    }

    /// <summary>Does what the controller's leader does, and then passes the state through its codec.</summary>
    private void Update(byte version = 0)
    {
        ClusterChange change = new(State.Number) { Version = version };
        ReplicaChoice.Update(State, _local, change);
        _script.Cluster.Commit(change);
        ByteWriter writer = new();
        StateCodec.Write(writer, State);
        ByteReader reader = new(writer.WrittenMemory);
        _script.Cluster.State = StateCodec.ReadState(ref reader);
    }
}
