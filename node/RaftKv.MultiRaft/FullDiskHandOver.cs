using RaftKv.Raft;

namespace RaftKv.MultiRaft;

/// <summary>
/// A leader whose disk is below its floor refuses puts. So it hands each shard to a voter that keeps up and has free space. If there is
/// none it goes on leading, and it takes part in elections as ever: reads and deletes need a leader also when all disks are full.
/// </summary>
/// <remarks>Pure; owned by STEP.</remarks>
/// <param name="retryMicros">The pause after an attempt. A hand-over that fails holds up the shard's writes for an election timeout.</param>
internal sealed class FullDiskHandOver(NodeWatch nodes, long retryMicros)
{
    private readonly Dictionary<GroupId, long> _triedAt = [];

    public bool IsFull { get; set; }

    /// <param name="touch">Told of each group that has something to do now.</param>
    public void Tick(long now, IEnumerable<HostedReplica> replicas, Action<HostedReplica> touch)
    {
#if MUTANTS
        if (Mutants.On(Mutant.FullLeaderStays)) return;
#endif
        foreach (HostedReplica replica in replicas)
        {
            RaftGroup group = replica.Group;
            if (replica.Id.IsController || group.Role != Role.Leader || !group.TransferTarget.IsNone) continue;
            if (_triedAt.TryGetValue(replica.Id, out long triedAt) && now - triedAt < retryMicros) continue;

            // The followers of a group that sleeps have every entry, and answer no heartbeats.
            ReplicaId target = group.BestTransferTarget(voter =>
                (group.IsAsleep || group.KeepsUp(voter)) && replica.NodeOf(voter) is { } node && nodes.MayLead(now, node) && !nodes.IsFull(node));
            if (target.IsNone || !group.TryTransfer(now, target)) continue;
            _triedAt[replica.Id] = replica.UsedAtMicros = now;
            touch(replica);
        }
    }
}
