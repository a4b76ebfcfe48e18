namespace RaftKv.Kv;

/// <summary>Holds the state that is shared by all cross-shard writes that this node coordinates. None of it is persisted.</summary>
/// <remarks>Only the STEP thread may use this class.</remarks>
internal sealed class CoordinatorState(PlanHost host)
{
    private ulong _counter;
    private ulong _newestSeen = 1;

    public TicketCache Tickets { get; } = new();

    /// <summary>
    /// The shards that <see cref="GrantPlan"/> can skip when it checks whether a lease id is taken. A lease is normally registered in the
    /// shard that its id hashes to, but old or restored leases may not be. These shards have reported that they hold no unregistered
    /// leases.
    /// </summary>
    public HashSet<ulong> ShardsWithoutUnreservedIds { get; } = [];

    public KeyQueues Queues { get; } = new(host);

    /// <summary>
    /// Records a revision from a shard's answer. New transaction ids start with the newest known revision, and lower ids have priority in
    /// lock conflicts. Without this method, a node that leads no shard would learn no revisions, and its transactions would always have
    /// priority.
    /// </summary>
    public void OnRevisionSeen(ulong revision) => _newestSeen = Math.Max(_newestSeen, revision);

    /// <summary>
    /// Creates a unique transaction id. The id starts with the newest known revision, so that ids sort roughly by age. Age matters because
    /// the older transaction has priority in a lock conflict.
    /// </summary>
    public TxnId NewId(ulong newestRevision) => new(Math.Max(_newestSeen, newestRevision), host.Router.Options.BootId, ++_counter, 0);
}
