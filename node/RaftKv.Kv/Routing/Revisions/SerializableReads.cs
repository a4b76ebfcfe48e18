using RaftKv.MultiRaft;
using RaftKv.Raft;

namespace RaftKv.Kv;

/// <summary>
/// Keeps the header revision of etcd's serializable reads from going backwards when successive reads go to different shards. Each read gets
/// a read revision that is at least as new as every revision that this node has seen. The sequencer is asked only if this node's watermarks
/// may be out of date.
/// </summary>
/// <remarks>
/// A serializable read must answer without a quorum, so the read revision is optional. If the sequencer or the shard's leader does not
/// answer, the replica serves its current state and reports its own revision. Only STEP uses this class.
/// </remarks>
internal sealed class SerializableReads(
    RouterOptions options, GroupWorker worker, LiveMap map, SequenceRouting sequence, LeaderlessShards leaderless)
{
    /// <summary>
    /// For each shard where a serializable read has timed out, the time until which further reads do not wait for the sequencer or for the
    /// replica to catch up.
    /// </summary>
    private readonly Dictionary<GroupId, long> _unavailableUntil = [];
    private ulong _seen;
    private bool _hasScannedThisTurn;
    private bool _hasAllShards;

    /// <summary>The newest revision that a local replica has applied, or that another node has answered with.</summary>
    public ulong NewestSeen
    {
        get
        {
            if (!_hasScannedThisTurn) ScanReplicas();
            return _seen;
        }
    }

    /// <summary>
    /// How long a serializable read may wait before it settles for a replica's current state. The time allows for one retry, because even
    /// in a healthy cluster a read can reach a replica that is being removed.
    /// </summary>
    private long TimeoutMicros => 2 * options.RetryMicros;

    public void OnTurn() => _hasScannedThisTurn = false;

    public void OnAnswer(KvResponse forwarded)
    {
        _seen = Math.Max(_seen, Math.Max(forwarded.Revision, forwarded.ShardRevision ?? 0));
        foreach (KvResponse item in forwarded.Items) OnAnswer(item);
    }

    /// <summary>Gives a serializable read its read revision if possible. Returns true if the read must wait for the sequencer.</summary>
    public bool TryAwaitRevision(long now, KvCall call)
    {
#if MUTANTS
        if (Mutants.On(Mutant.SerializableReadNamesShardRevision)) return false;
#endif
        if (!call.PrefersReadRevision) return false;
        bool mayWait = now >= _unavailableUntil.GetValueOrDefault(call.Group)
            && (leaderless.MicrosOf(now, call.Group) ?? 0) < TimeoutMicros;
        if (!call.HasReadRevision && !AreWatermarksCurrent(now))
        {
            if (mayWait && sequence.WaitedMicros(now) < TimeoutMicros) call.Become(CallState.WaitingForRevision);
            else call.DropReadRevision();

            // The sequencer is asked even if this read does not wait for it, so that the node notices when the sequencer has recovered.
            sequence.Gate.AddRead(call);
            return call.State == CallState.WaitingForRevision;
        }

        if (!call.HasReadRevision) call.Read.Revision = sequence.Newest;
        if (!mayWait && !HasReachedWatermark(call)) call.DropReadRevision();
        return false;
    }

    /// <summary>Drops the read revision of a read that has waited too long. Returns true if the caller must route it again.</summary>
    public bool TryGiveUp(long now, KvCall call)
    {
        if (!call.PrefersReadRevision || !(call.State == CallState.WaitingForRevision || call.HasReadRevision)) return false;
        long waited = now - call.AdmittedAt;
        if (waited < Math.Min(TimeoutMicros, (call.DeadlineMicros - call.AdmittedAt) / 2)) return false;

        // After a read has waited for all of TimeoutMicros, later serializable reads of this shard skip the wait for a while. A read that
        // gave up sooner because of its client's short deadline does not trigger this, because the shard may be healthy.
        if (waited >= TimeoutMicros) _unavailableUntil[call.Group] = now + (2 * TimeoutMicros);
        call.DropReadRevision();
        return true;
    }

    /// <summary>
    /// Tells whether this node's cached watermarks are recent enough to use without asking the sequencer. They are outdated once the node
    /// has seen a newer revision. A node that lacks a replica of some shard cannot see all new revisions, so it trusts the cache only
    /// briefly after the sequencer's last answer.
    /// </summary>
    private bool AreWatermarksCurrent(long now) =>
        sequence.Newest >= Math.Max(1, NewestSeen) && (_hasAllShards || now - sequence.AnsweredAt < options.RetryMicros / 5);

    private bool HasReachedWatermark(KvCall call) => worker.MachineOf(call.Group) is KvStateMachine shard
        && shard.CommittedRevision >= Math.Min(call.ReadRevision, sequence.WatermarkOf(call.Hash));

    private void ScanReplicas()
    {
        int shards = 0;
        foreach (KvStateMachine shard in worker.Machines.OfType<KvStateMachine>())
        {
            _seen = Math.Max(_seen, shard.CommittedRevision);
            shards++;
        }

        _hasAllShards = shards >= map.Current.Shards.Length;
        _hasScannedThisTurn = true;
    }
}
