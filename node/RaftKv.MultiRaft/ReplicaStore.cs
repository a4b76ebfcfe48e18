using RaftKv.MultiRaft.Ports;

namespace RaftKv.MultiRaft;

/// <summary>Lets a read that APPLY serves for one replica also read the store of another. Only APPLY may use it.</summary>
public readonly struct ReplicaStore
{
    private readonly HostedReplica? _replica;
    private readonly StepInbox _step;

    internal ReplicaStore(HostedReplica replica, StepInbox step) => (_replica, _step) = (replica, step);

    /// <summary>The replica's state machine, or null if there is no replica, or if it was removed or stopped.</summary>
    public IStateMachine? Machine => _replica is { IsRemoved: false, IsStopped: false } ? _replica.Machine : null;

    /// <summary>Stops the replica, because a read has found its store damaged.</summary>
    public void OnDamaged(StoreDamagedException damage) => _step.PostDamage(_replica!, damage);
}
