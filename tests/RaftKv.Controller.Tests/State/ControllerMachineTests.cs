using RaftKv.MultiRaft.Ports;
using RaftKv.Raft;

namespace RaftKv.Controller.Tests;

public sealed class ControllerMachineTests : IDisposable
{
    private readonly SimStore _store = new();
    private readonly ControllerMachine _machine;

    public ControllerMachineTests()
    {
        ControllerMachine.Initialise(_store, Samples.State);
        _machine = new ControllerMachine(_store);
    }

    public void Dispose()
    {
        _machine.Dispose();
        _store.Dispose();
    }

    [Fact]
    public void Of_two_decisions_on_one_state_only_the_first_takes_effect()
    {
        ulong basis = _machine.State.Number;
        Assert.True(Apply(new(basis) { Settings = new(1) }));
        Assert.False(Apply(new(basis) { Settings = new(2) }));
        Assert.Equal((1, _machine.Applied.Value - 1), (_machine.State.Settings.Replicas, _machine.State.Number));
    }

    [Fact]
    public void A_crash_finds_the_state_and_the_members_of_the_last_flush()
    {
        Apply(new(_machine.State.Number) { Settings = new(1) });
        Apply(EntryKind.Configuration, Samples.Members("a+b").ToBytes());
        _machine.BeginFlush();
        LogIndex flushed = _machine.Applied;
        Assert.True(Apply(new(_machine.State.Number) { Settings = new(2) }));
        Assert.Equal(flushed, _machine.FlushedApplied);

        _store.Crash();
        using ControllerMachine again = new(_store);
        Assert.Equal((flushed, new Term(9), 1), (again.Applied, again.AppliedTerm, again.State.Settings.Replicas));
        Assert.Equal((Samples.Members("a+b"), 2UL), (again.Configuration, again.EpochNumbers.ConfVersion));
    }

    [Fact]
    public void Old_operations_are_forgotten_but_their_ids_are_not_used_again()
    {
        ClusterChange change = new(_machine.State.Number);
        for (int i = 0; i < 300; i++)
            change.Begin(_machine.State, new(OperationKind.Configure, default) { State = OperationState.Done }, 1);
        Apply(change);
        Assert.Equal(Enumerable.Range(127, ClusterState.MaxEndedOperations), _machine.State.Ended.Select(ended => (int)ended.Id));
        Assert.Equal(326UL, _machine.State.LastOperationId);
    }

    [Fact]
    public void Many_transfers_push_out_only_each_other()
    {
        ClusterChange change = new(_machine.State.Number);
        for (int i = 0; i < 400; i++)
        {
            OperationKind kind = i < 150 ? OperationKind.Configure : OperationKind.Transfer;
            change.Begin(_machine.State, new(kind, default) { State = OperationState.Done }, 1);
        }

        Apply(change);
        Assert.Equal([.. Enumerable.Range(27, 150), .. Enumerable.Range(377, 50)], _machine.State.Ended.Select(ended => (int)ended.Id));
    }

    [Fact]
    public void A_missing_or_short_row_is_a_damaged_store()
    {
        using SimStore other = new();
        Assert.Throws<StoreDamagedException>(() => new ControllerMachine(other));
        WriteBatch batch = new();
        batch.Put([1], _store.Get([1]).AsSpan(..^1));
        other.Write(batch);
        Assert.Throws<StoreDamagedException>(() => new ControllerMachine(other));
    }

    private bool Apply(ClusterChange change) => Apply(EntryKind.Command, Samples.Bytes(change, StateCodec.Write));

    private bool Apply(EntryKind kind, byte[] payload) =>
        (bool)_machine.Apply(new Entry(_machine.Applied.Next, new Term(9), kind, 0, 0, 0, payload), wantsResult: true)!;
}
