using RaftKv.Raft;

namespace RaftKv.Kv;

/// <summary>
/// One client's request while this node works on it. The door makes it and posts it to STEP; it is completed once, from
/// the STEP or the APPLY thread.
/// </summary>
/// <remarks>All state but the completion flag belongs to STEP.</remarks>
public abstract class KvCall(byte[] request, KvOperation operation, ulong hash, long deadlineMicros)
{
    private int _isCompleted;

    /// <summary>
    /// Who kept silent last (none: the replica here), and how long it is given when it is asked once more; 0: nobody did.
    /// </summary>
    private (NodeId Node, long Micros) _slow;

    /// <summary>The encoded <see cref="KvRequest"/>, immutable from here on.</summary>
    public byte[] Request { get; } = request;

    public KvOperation Operation { get; } = operation;

    public bool IsWrite => Info.IsWrite;

    public bool IsTransfer => Operation == KvOperation.Transfer;

    /// <summary>
    /// It may be tried again even when an earlier attempt may have been applied: a read, a renewal, or a write with an idempotency key.
    /// </summary>
    public bool IsRepeatable { get; } = MayRepeat(operation, request);

    /// <summary>
    /// It ends before its deadline when its shard has had no leader here for some seconds. This is for clients that try another node only
    /// after an error.
    /// </summary>
    public bool EndsWithoutLeader { get; init; }

    /// <summary>A get whose answer must name a revision that holds for the whole cluster, as in etcd's API.</summary>
    public bool NeedsClusterRevision { get; init; }

    /// <summary>Whether any replica may have served it, by a mark. The index in its answer promises nothing then.</summary>
    public bool HasReadRevision => ReadRevision != 0;

    /// <summary>Whether it was handed to a plan over several shards, which completes it.</summary>
    public bool IsCrossShard { get; internal set; }

    /// <summary>Of the rights that it was admitted under. Null: those that the node has when the call reaches STEP.</summary>
    public ulong? AuthRevision { get; set; }

    /// <summary>Of the epoch of the shard that it is meant for. At another one it is refused. 0: it follows its hash.</summary>
    internal ulong PlannedVersion { get; init; }

    /// <summary>The revision of the cluster that it is read at; 0 until it has one.</summary>
    internal ulong ReadRevision { get; set; }

    /// <summary>A later revision that the replica must have reached too. A compaction up to there may forbid the read.</summary>
    internal ulong Horizon { get; init; }

    /// <summary>It shows the state at <see cref="ReadRevision"/>, and no later one.</summary>
    internal bool IsExact { get; init; }

    /// <summary>An answer has shown that it needs a frame: see <see cref="Router.MustRereadAtRevision"/>.</summary>
    internal bool IsAhead { get; set; }

    /// <summary>The sequencer has answered it. If it still has no frame, the shards had not all adopted the sequence when it began.</summary>
    internal bool HasAskedSequencer { get; set; }

    /// <summary>
    /// With one sequence, it is read at a frame. A read index would let it miss a write that is numbered and not yet committed, after a
    /// later revision of another shard was acknowledged. Only gets and lists of the HTTP API may: they are ordered within a key.
    /// </summary>
    internal bool NeedsReadRevision => IsAhead || (Consistency == KvConsistency.Linearizable
        && (Operation is KvOperation.ReadTxn or KvOperation.EtcdRead or KvOperation.EtcdList or KvOperation.Changes
            || (Operation == KvOperation.Get && NeedsClusterRevision)));

    /// <summary>This is a serializable read of etcd's API that still hopes for a frame: see <see cref="SerializableReads"/>.</summary>
    internal bool PrefersReadRevision => NeedsClusterRevision && Consistency == KvConsistency.Stale && !HasDroppedReadRevision && !IsAhead
        && Operation is KvOperation.Get or KvOperation.EtcdRead or KvOperation.EtcdList;

    internal bool HasDroppedReadRevision { get; set; }

    internal bool AwaitsFrame { get; set; }

    /// <summary>It has waited in the state machine here, which may forget it. Set on the APPLY thread.</summary>
    internal bool HasWaitedHere { get; set; }

    /// <summary>Of the epoch of the shard that the attempt under way was routed to.</summary>
    internal ulong RoutedVersion { get; set; }

    /// <summary>Why the last attempt has come to nothing, if that was a <see cref="Conflict"/>.</summary>
    internal KvResponse? LastConflict { get; set; }

    internal OperationInfo Info => OperationInfo.Of(Operation);

    /// <summary>A write or a transfer: an attempt without an answer may have taken effect.</summary>
    internal bool HasEffects => IsWrite || IsTransfer;

    public KvConsistency Consistency { get; } = KvRequest.ConsistencyOf(request);

    /// <summary>Any replica may serve it, as it is.</summary>
    public bool IsStaleRead => Consistency == KvConsistency.Stale && ReadRevision == 0;

    /// <summary>See <see cref="OwnWrites"/>. Watches go by revisions of their own, and a list must work on a lone survivor.</summary>
    internal bool SeesOwnWrites => IsStaleRead && Operation is not (KvOperation.Changes or KvOperation.List);

    /// <summary>A replica keeps it until something changes, so silence says nothing about that replica.</summary>
    internal bool AwaitsChange => IsStaleRead && Operation == KvOperation.Changes;

    /// <summary>The key's hash.</summary>
    public ulong Hash { get; } = hash;

    /// <summary>On the host's clock, in µs.</summary>
    public long DeadlineMicros { get; } = deadlineMicros;

    public bool IsCompleted => Volatile.Read(ref _isCompleted) != 0;

    /// <summary>
    /// The attempt under way may have appended the write, or begun the transfer, somewhere: until it is known, its outcome is unknown.
    /// </summary>
    internal bool MayBeAppended { get; set; }

    /// <summary>
    /// An earlier attempt ended unknown. The request stays unknown until a later attempt with the same idempotency key is applied,
    /// replayed, or refused at apply.
    /// </summary>
    internal bool WasUnknown { get; set; }

    /// <summary>The number it was forwarded under, 0 if it is not forwarded.</summary>
    internal ulong ForwardNumber { get; set; }

    /// <summary>When it came to this node.</summary>
    internal long PostedAt { get; set; }

    /// <summary>When the attempt under way began; 0 when none is.</summary>
    internal long AttemptedAt { get; set; }

    /// <summary>After so long without an answer, in µs, it is tried again, if it may be.</summary>
    internal long RetryAfterMicros { get; set; }

    internal NodeId ForwardedTo { get; set; }

    /// <summary>The boot id of that node at the time.</summary>
    internal ulong ForwardedToBoot { get; set; }

    /// <summary>When that node was last asked what has become of the call.</summary>
    internal long InquiredAt { get; set; }

    /// <summary>Of the attempt under way, if the replica here has appended it.</summary>
    internal Proposal Proposal { get; set; }

    /// <summary>Of a stale read: the index that its answer must have reached. See <see cref="OwnWrites"/>.</summary>
    internal LogIndex LeastIndex { get; set; }

    /// <summary>Another replica has answered from before that index. The node that has answered the write is asked next.</summary>
    internal bool WasAnsweredTooOld { get; set; }

    /// <summary>It was given to the follower here; should that come to nothing, the leader is asked next.</summary>
    internal bool WasReadHere { get; set; }

    /// <summary>
    /// This forward has timed out once, and the leader hint it followed was dropped. Later timeouts must not drop the hint again: another
    /// call may have confirmed that leader since.
    /// </summary>
    internal bool IsHintForgotten { get; set; }

    internal GroupId Group { get; set; }

    /// <summary>How many attempts were begun.</summary>
    internal int Attempts { get; set; }

    /// <summary>The answer of a shard that has split. The call waits until this node's map knows where the keys went.</summary>
    internal KvResponse? Misrouted { get; set; }

    /// <summary>Waiting for a leader to be known.</summary>
    internal bool IsParked { get; set; }

    /// <summary>How often a node that does not lead has sent the call elsewhere since its last pause.</summary>
    internal int Redirects { get; set; }

    /// <inheritdoc cref="IsRepeatable"/>
    internal static bool MayRepeat(KvOperation operation, ReadOnlyMemory<byte> request) => OperationInfo.Of(operation).Kind is var kind
        && (kind == OperationKind.Write ? KvRequest.HasIdempotencyKey(request.Span) : kind is not (OperationKind.Handover or OperationKind.FinalWrite));

    /// <summary>
    /// The node has not answered in time: the next time it is given twice as long, up to eight times the first wait. Another node is not
    /// made to pay for it.
    /// </summary>
    internal void OnSilence(NodeId node, long retryMicros) => _slow = (node, Math.Min(2 * PatienceWith(node, retryMicros), 8 * retryMicros));

    /// <summary>Turns a read that <see cref="PrefersReadRevision"/> into a plain stale read.</summary>
    internal void DropReadRevision()
    {
        HasDroppedReadRevision = true;
        ReadRevision = 0;
        AwaitsFrame = WasReadHere = HasWaitedHere = HasAskedSequencer = false;
    }

    internal void ForgetSilence(long retryMicros) => (_slow, RetryAfterMicros) = (default, retryMicros);

    /// <summary>How long to wait for its answer, in µs.</summary>
    internal long PatienceWith(NodeId node, long retryMicros) => node == _slow.Node && _slow.Micros > 0 ? _slow.Micros : retryMicros;

    /// <summary>Completes the call; only the first answer counts.</summary>
    protected internal void TryComplete(KvResponse response)
    {
        if (Interlocked.Exchange(ref _isCompleted, 1) == 0) OnCompleted(WasUnknown ? response.AfterUnknown() : response);
    }

    /// <summary>Hands the answer to the client. Must not block: it runs on the STEP or APPLY thread.</summary>
    protected abstract void OnCompleted(KvResponse response);
}
