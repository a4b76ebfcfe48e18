using RaftKv.Raft;

namespace RaftKv.MultiRaft.Ports;

/// <summary>What this node knows of its cluster beyond its own groups. It may be old. Called on the STEP thread.</summary>
public interface IClusterKnowledge
{
    /// <summary>The number of the newest map here. Heartbeats between nodes carry it.</summary>
    ulong MapNumber { get; }

    /// <summary>No shard may rise above this level, because some node of the cluster may still go back to an older release.</summary>
    byte MaxFeatureLevel { get; }

    /// <summary>Whether the cluster is new, or its upgrade is final. A shard below the newest level then usually rises soon.</summary>
    bool ExpectsNewestLevel { get; }

    /// <summary>The cluster replaces the replicas of a node that is silent for this long.</summary>
    long DownAfterMicros { get; }

    bool HasRemoved(NodeId node);

    void OnHeartbeat(long now, NodeId from, ulong mapNumber);

    /// <summary>Whether a message may make an empty replica that has no tombstone here.</summary>
    /// <param name="isOfLeader">False: a candidate asks for its pre-vote.</param>
    bool MayCreate(long now, GroupId group, ReplicaId replica, bool isOfLeader);

    /// <summary>Whether the replica here may take a snapshot of that version in place of its store. If not, it is asked again.</summary>
    bool MayInstall(GroupId group, ulong epochVersion);
}
