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
    /// Records the newest revision seen, for new transaction ids. Without this, a node that leads no shard would learn no revisions, and
    /// its transactions would always look oldest.
    /// </summary>
    public void OnRevisionSeen(ulong revision) => _newestSeen = Math.Max(_newestSeen, revision);

    /// <summary>Creates a unique transaction id. It starts with the newest known revision, so that ids sort roughly by age.</summary>
    public TxnId NewId(ulong newestRevision) => new(Math.Max(_newestSeen, newestRevision), host.Router.Options.BootId, ++_counter, 0);
}
