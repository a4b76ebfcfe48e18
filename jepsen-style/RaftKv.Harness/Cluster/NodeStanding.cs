namespace RaftKv.Harness.Cluster;

/// <summary>How far a fault has come with replacing a node. Faults on a single node choose among members.</summary>
internal enum NodeStanding
{
    Member,
    Leaving,

    /// <summary>Its removal was asked for. It may end by itself, and refuse to start again.</summary>
    Removed,

    /// <summary>It has a new directory, and is not known to be admitted.</summary>
    Joining,
}
