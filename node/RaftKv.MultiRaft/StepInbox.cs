using RaftKv.MultiRaft.Ports;
using RaftKv.MultiRaft.Snapshots;
using RaftKv.MultiRaft.Wire;
using RaftKv.Raft;

namespace RaftKv.MultiRaft;

/// <summary>
/// The queue of events from other threads to STEP. New work, which is clients' calls and peers' frames, is refused when the queue is full.
/// The results of work that was accepted before are never refused, or STEP and another thread could wait for each other.
/// </summary>
/// <remarks>Any thread may post. Only STEP takes.</remarks>
internal sealed class StepInbox(HostOptions options)
{
    private readonly WorkQueue<StepEvent> _queue = new(options.MaxInboxItems, options.MaxInboxBytes, options.SmallDataBytes);

    public bool HasWork => _queue.HasWork;

    public QueueDepth Depth => _queue.Depth;

    /// <inheritdoc cref="WorkQueue{T}.OnWork"/>
    public Action OnWork
    {
        set => _queue.OnWork = value;
    }

    /// <inheritdoc cref="WorkQueue{T}.TakeAll"/>
    public List<StepEvent> TakeAll() => _queue.TakeAll();

    public bool TryPostFrame(NodeId from, FrameKind kind, byte[] body) =>
        _queue.TryAdd(new StepEvent(StepEventKind.PeerFrame, null, (ulong)kind, body, from), body.Length);

    /// <summary>Posts new work for the router. Returns false if the queue is full.</summary>
    public bool TryPost(object work, int bytes) => _queue.TryAdd(new StepEvent(StepEventKind.Router, null, 0, work), bytes);

    /// <summary>Posts the result of accepted work for the router. This is never refused.</summary>
    public void PostCompletion(object work) => _queue.AddAlways(new StepEvent(StepEventKind.Router, null, 0, work));

    /// <summary>
    /// Wakes STEP after data was sent to a peer. At the end of that turn, STEP asks peers for the receipts that are due. A receipt tells
    /// flow control that the earlier data is no longer in transit.
    /// </summary>
    public void PostDataSent() => _queue.AddAlways(new StepEvent(StepEventKind.DataSent, null, 0, null));

    /// <summary>Reports that a peer has connected, with the boot ID of its process. A boot ID of 0 reports a lost connection.</summary>
    public void PostConnection(NodeId peer, ulong bootId) =>
        _queue.AddAlways(new StepEvent(StepEventKind.Connection, null, bootId, null, peer));

    /// <summary>Reports that PERSIST has made the Ready with this number durable.</summary>
    public void PostPersisted(HostedReplica replica, ulong readyNumber) => Post(StepEventKind.Persisted, replica, readyNumber);

    public void PostApplied(HostedReplica replica, LogIndex index, GroupTimes times) =>
        Post(StepEventKind.Applied, replica, index.Value, times);

    public void PostLogRead(HostedReplica replica, LogReadRequest request, Entry[] entries) =>
        Post(StepEventKind.LogRead, replica, 0, new LogReadAnswer(request, entries));

    /// <summary>Reports that APPLY has stopped before a split entry, and waits for STEP to create the child's replica.</summary>
    public void PostSplitReached(HostedReplica parent, GroupId child, Entry split) =>
        Post(StepEventKind.SplitReached, parent, child.Value, split);

    public void PostRemoved(HostedReplica replica) => Post(StepEventKind.Removed, replica);

    /// <summary>Reports that the replica's store is durable up to this index.</summary>
    public void PostFlushed(HostedReplica replica, LogIndex index) => Post(StepEventKind.Flushed, replica, index.Value);

    /// <summary>Reports a complete snapshot, which STEP may now install.</summary>
    public void PostStaged(StagedSnapshot snapshot) => Post(StepEventKind.SnapshotStaged, snapshot.Replica, 0, snapshot);

    public void PostCheckpointMade(HostedReplica replica, MadeCheckpoint made) => Post(StepEventKind.CheckpointMade, replica, 0, made);

    public void PostSnapshotEnded(HostedReplica replica, ReplicaId target, LogIndex installed) =>
        Post(StepEventKind.SnapshotEnded, replica, target.Value, installed);

    /// <summary>Posts the reads that a stopped or removed replica will not serve.</summary>
    public void PostDroppedReads(IReadOnlyList<IReadOwner> reads) =>
        _queue.AddAlways(new StepEvent(StepEventKind.ReadsDropped, null, 0, reads));

    /// <summary>Stops a replica whose store has turned out to be damaged. Nothing more is applied to the store or read from it.</summary>
    public void PostDamage(HostedReplica replica, StoreDamagedException damage)
    {
        replica.IsStopped = true;
        Post(StepEventKind.Damaged, replica, 0, damage.Message);
    }

    private void Post(StepEventKind kind, HostedReplica replica, ulong number = 0, object? payload = null) =>
        _queue.AddAlways(new StepEvent(kind, replica, number, payload));
}

internal enum StepEventKind : byte
{
    Router,
    PeerFrame,
    Connection,
    Damaged,
    ReadsDropped,
    Persisted,
    Applied,
    LogRead,
    Flushed,
    SnapshotStaged,
    CheckpointMade,
    SnapshotEnded,
    Removed,
    SplitReached,
    DataSent,
}

/// <summary>
/// One event for STEP. The meaning of Number and Payload depends on the kind: see the methods of <see cref="StepInbox"/>.
/// </summary>
internal readonly record struct StepEvent(StepEventKind Kind, HostedReplica? Replica, ulong Number, object? Payload, NodeId From = default);

internal sealed record LogReadAnswer(LogReadRequest Request, Entry[] Entries);
