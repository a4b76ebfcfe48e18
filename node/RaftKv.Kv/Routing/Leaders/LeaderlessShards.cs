using RaftKv.MultiRaft;
using RaftKv.Raft;

namespace RaftKv.Kv;

/// <summary>Since when the replicas of this node have known no leader, to within a tick.</summary>
/// <remarks>Owned by <see cref="Router"/>; on the STEP thread.</remarks>
internal sealed class LeaderlessShards(GroupWorker worker, long graceMicros)
{
    /// <summary>A node that has just started may take so many times of grace to learn of its first leader.</summary>
    private const int GracesOfStart = 25;

    private Dictionary<GroupId, long> _since = [];
    private Dictionary<GroupId, long> _before = [];
    private volatile bool _areAll;
    private bool _hasKnownLeader;
    private long? _allSince;

    /// <summary>The node has replicas, and none has known a leader for the time of grace, which a hand-over needs. From any thread.</summary>
    /// <remarks>After a start the grace is longer, because clients reconnect as soon as the port is open.</remarks>
    public bool AreAll => _areAll;

    /// <summary>For how long the shard has had no leader, in µs. Null if no replica here can tell.</summary>
    public long? MicrosOf(long now, GroupId group) => CanTell(worker.Find(group)) ? now - _since.GetValueOrDefault(group, now) : null;

    public void OnLeaderKnown(GroupId group)
    {
        if (_since.Remove(group)) (_areAll, _allSince) = (false, null);
    }

    public void OnTick(long now)
    {
        (_before, _since) = (_since, _before);
        _since.Clear();
        (bool hasReplicas, bool hasLeader) = (false, false);
        foreach (RaftGroup replica in worker.Groups)
        {
            if (!CanTell(replica)) continue;
            if (replica.Leader.IsNone) _since[replica.Group] = _before.GetValueOrDefault(replica.Group, now);
            else _hasKnownLeader = true;
            hasReplicas = true;
            hasLeader = hasLeader || (!replica.Leader.IsNone && !SleepsWithoutMajority(now, replica));
        }

        _allSince = hasReplicas && !hasLeader ? _allSince ?? now : null;
        _areAll = now - _allSince >= graceMicros * (_hasKnownLeader ? 1 : GracesOfStart);
    }

    /// <summary>A hibernating leader sends no heartbeats, so it does not step down when its followers are gone.</summary>
    private bool SleepsWithoutMajority(long now, RaftGroup replica)
    {
        if (!replica.IsAsleep) return false;
        int alive = 0;
        foreach (Member voter in replica.Configuration.Incoming.Voters)
            if (worker.IsAlive(now, voter.Node)) alive++;
        return alive < replica.Configuration.Incoming.Majority;
    }

    private static bool CanTell(RaftGroup? replica) => replica is { IsLeaving: false, Group.IsController: false } && RequestRunner.HasState(replica);
}
