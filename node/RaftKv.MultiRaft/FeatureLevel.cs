using RaftKv.MultiRaft.Wire;

namespace RaftKv.MultiRaft;

/// <summary>
/// Which rules a shard's entries are applied by. A cluster is upgraded node by node, and all replicas must apply an entry alike. So a
/// leader writes by newer rules only when every member knows them.
/// </summary>
/// <remarks>
/// <list type="table">
/// <item><term>0</term><description>the first release, whose nodes speak protocol 1</description></item>
/// <item><term>1</term><description>protocol 2: a client chooses how long an idempotency key is remembered, records hold no values, and a
/// key means the same with and without quotes; transactions and compactions of etcd's API; leases and fences</description></item>
/// <item><term>2</term><description>protocol 4: an entry has a budget of bytes, and deleted keys count against no limit; the sweep waits
/// for watches; the length of the history is a setting; a shard may take its revisions from the sequencer</description></item>
/// <item><term>3</term><description>protocol 5: with one sequence, a lease id is unique in the cluster; a guest row names the user who
/// caused it; a split drops the copies of leases that a half does not need; one transaction may end many expired
/// leases; shards may merge</description></item>
/// <item><term>4</term><description>protocol 6: an Expire carries the cluster's time, and an idempotency record stays until that
/// time has passed its key; absorbed history counts as a write; a repeated Accept clears foreign rows; the budget of an entry is a
/// setting; a range counts only those of its transaction's writes that lie in it</description></item>
/// <item><term>5</term><description>protocol 7: an Expire may say how many revisions are reserved for it</description></item>
/// </list>
/// <list type="bullet">
/// <item>An entry names the level that its leader wrote it at. A replica that applies it raises its shard's level to that, and applies
/// everything from then on by the shard's level. The shard's level is part of its replicated state and of its snapshots, and never
/// falls.</item>
/// <item>A leader writes at the level that its shard has reached, or at the newest that every member's node has said to know in its
/// <see cref="Hello"/>. Levels from 2 on also wait until the controller has seen all nodes upgraded. So nothing changes while a node runs an
/// older build, and the first entry after the last upgrade raises the level.</item>
/// <item>A leader may write at an older level although the shard has reached a newer one: it has not applied that entry yet, or a node of
/// an older build has forwarded the request. Such entries are legal, and applied by the shard's level.</item>
/// <item>From then on a node of an older build cannot take part in the shard: it does not open the newer state.</item>
/// </list>
/// </remarks>
public static class FeatureLevel
{
    public const byte First = 0;
    public const byte WithEtcd = 1;
    public const byte WithBudget = 2;
    public const byte WithUniqueLeases = 3;
    public const byte WithMerges = WithUniqueLeases;
    public const byte WithClusterTime = 4;
    public const byte WithEntryLimit = WithClusterTime;

    /// <summary>The answer of a write may be read afterwards, and an entry keeps its revision meanwhile.</summary>
    public const byte WithDeferredAnswers = WithClusterTime;

    /// <summary>A leader may count itself and one follower as a quorum. This changes no entry.</summary>
    public const byte WithPairs = WithClusterTime;

    /// <summary>Nodes that know this level can add up their keys by folder. No entry depends on that.</summary>
    public const byte WithUsage = WithClusterTime;
    public const byte WithCountedExpiry = 5;

    /// <summary>From this level on, a follower may answer the writes of other nodes in its zone.</summary>
    public const byte WithNeighbourAnswers = WithCountedExpiry;
    public const byte Newest = WithCountedExpiry;

    /// <summary>The newest level that a node of this protocol knows.</summary>
    public static byte Of(ushort protocol) => protocol switch
    {
        >= Hello.CountedExpiryProtocol => WithCountedExpiry,
        Hello.ClusterTimeProtocol => WithClusterTime,
        Hello.UniqueLeasesProtocol => WithUniqueLeases,
        Hello.BudgetProtocol => WithBudget,
        >= Hello.EtcdProtocol => WithEtcd,
        _ => First,
    };
}
