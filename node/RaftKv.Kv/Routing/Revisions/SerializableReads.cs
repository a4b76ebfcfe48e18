using RaftKv.MultiRaft;
using RaftKv.Raft;

namespace RaftKv.Kv;

/// <summary>
/// Keeps the header revisions of etcd's serializable reads from going backwards on several shards. Such a read is served at a frame that is
/// at least as new as every revision that this node has seen. While nothing is written, that takes no other node.
/// </summary>
/// <remarks>
/// A serializable read must answer without a quorum, so the frame is optional. If the sequencer or the shard's leader does not answer, the
/// read is served from the replica as it is, and names the replica's own revision. Owned by <see cref="Router"/>; on the STEP thread.
/// </remarks>
internal sealed class SerializableReads(
    RouterOptions options, GroupWorker worker, LiveMap map, SequenceRouting sequence, LeaderlessShards leaderless)
{
    /// <summary>After a read of a shard has waited in vain, later ones do not wait until this time.</summary>
    private readonly Dictionary<GroupId, long> _unavailableUntil = [];
    private ulong _seen;
    private bool _hasLookedThisTurn;
    private bool _hasAllShards;

    /// <summary>The newest revision that a replica here has applied, or that another node has answered with.</summary>
    public ulong NewestSeen
    {
        get
        {
            if (!_hasLookedThisTurn) LookAtReplicas();
            return _seen;
        }
    }

    /// <summary>A read must get one retry before it gives up: even on a healthy cluster it may reach a replica that is being removed.</summary>
    private long TimeoutMicros => 2 * options.RetryMicros;

    public void OnTurn() => _hasLookedThisTurn = false;

    public void OnAnswer(KvResponse forwarded)
    {
        _seen = Math.Max(_seen, Math.Max(forwarded.Revision, forwarded.ShardRevision ?? 0));
        foreach (KvResponse item in forwarded.Items) OnAnswer(item);
    }

    /// <summary>Gives the read a frame if it can use one. Returns true if the read waits for the sequencer, and is routed again then.</summary>
    public bool TryAwaitRevision(long now, KvCall read)
    {
#if MUTANTS
        if (Mutants.On(Mutant.SerializableReadNamesShardRevision)) return false;
#endif
        if (!read.PrefersReadRevision) return false;
        if (read.AwaitsFrame) return true;
        bool mayWait = now >= _unavailableUntil.GetValueOrDefault(read.Group)
            && (leaderless.MicrosOf(now, read.Group) ?? 0) < TimeoutMicros;
        if (read.ReadRevision == 0 && !AreWatermarksCurrent(now))
        {
            // The sequencer is asked even if this read does not wait. Otherwise the node would not notice when it answers again.
            read.AwaitsFrame = mayWait && sequence.WaitedMicros(now) < TimeoutMicros;
            read.HasDroppedReadRevision = !read.AwaitsFrame;
            sequence.Gate.AddRead(read);
            return read.AwaitsFrame;
        }

        if (read.ReadRevision == 0) read.ReadRevision = sequence.Newest;
        if (!mayWait && !HasReachedWatermark(read)) read.DropReadRevision();
        return false;
    }

    /// <summary>Returns true if the read has waited too long for its frame or mark, and must be routed again without them.</summary>
    public bool TryGiveUp(long now, KvCall read)
    {
        if (!read.PrefersReadRevision || !(read.AwaitsFrame || read.HasReadRevision)) return false;
        long waited = now - read.PostedAt;
        if (waited < Math.Min(TimeoutMicros, (read.DeadlineMicros - read.PostedAt) / 2)) return false;

        // One client's short deadline says nothing about the shard.
        if (waited >= TimeoutMicros) _unavailableUntil[read.Group] = now + (2 * TimeoutMicros);
        read.DropReadRevision();
        return true;
    }

    /// <summary>A node that lacks a replica of some shard does not see all writes, so it trusts its frame only briefly.</summary>
    private bool AreWatermarksCurrent(long now) =>
        sequence.Newest >= Math.Max(1, NewestSeen) && (_hasAllShards || now - sequence.AnsweredAt < options.RetryMicros / 5);

    private bool HasReachedWatermark(KvCall read) =>
        worker.MachineOf(read.Group) is KvStateMachine shard && shard.CommittedRevision >= Math.Min(read.ReadRevision, sequence.WatermarkOf(read.Hash));

    private void LookAtReplicas()
    {
        int shards = 0;
        foreach (KvStateMachine shard in worker.Machines.OfType<KvStateMachine>())
        {
            _seen = Math.Max(_seen, shard.CommittedRevision);
            shards++;
        }

        _hasAllShards = shards >= map.Current.Shards.Length;
        _hasLookedThisTurn = true;
    }
}
