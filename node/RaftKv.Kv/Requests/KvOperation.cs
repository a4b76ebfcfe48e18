using RaftKv.MultiRaft;
using RaftKv.MultiRaft.Wire;
using RaftKv.Raft;
using static RaftKv.Kv.OperationKind;

namespace RaftKv.Kv;

/// <summary>What a request does. The numbers are in log entries and on the wire. <see cref="OperationInfo"/> has a row for each.</summary>
public enum KvOperation : byte
{
    Put = 1,
    Delete = 2,

    /// <summary>Expires the keys, leases and idempotency records that are due at the entry's timestamp.</summary>
    Expire = 3,

    /// <summary>Several independent writes on keys of one shard.</summary>
    Batch = 4,

    /// <summary>A transaction of the HTTP API (<see cref="KvTxn"/>) on keys of one shard.</summary>
    Txn = 5,

    /// <summary>A transaction of etcd's API on keys and ranges of one shard.</summary>
    EtcdTxn = 6,

    /// <summary>Discards the history below the revision in its value, a u64. The <see cref="HistoryRule"/> discards history too.</summary>
    Compact = 7,

    /// <summary>Divides the shard, from cluster version 2 on.</summary>
    Split = 8,

    /// <summary>Creates a lease. <see cref="Revoke"/> ends one, and <see cref="Renew"/> keeps leases alive.</summary>
    Grant = 9,
    Revoke = 10,
    Renew = 11,

    /// <summary>Sets the shard's <see cref="HistoryRule"/>.</summary>
    KeepHistory = 12,

    /// <summary>Makes the shard take its revisions from the sequencer from this entry on.</summary>
    Adopt = 13,

    /// <summary>
    /// Uses up a revision and writes nothing, so that the shard reaches its <i>watermark</i>: the last revision that the sequencer has
    /// reserved for it. Reads wait for the watermark, even if the write that reserved it was never appended.
    /// </summary>
    Fill = 14,

    /// <summary>Lets keys of other shards be attached to a lease: see <see cref="LeaseTicket"/>.</summary>
    Admit = 15,

    /// <summary>
    /// Reads one key. The request's value may be a mod revision, a u64. That version is then found even after a compaction, until its row
    /// is swept (deleted).
    /// </summary>
    Get = 16,
    GetMany = 17,

    /// <summary>A <see cref="Txn"/> that writes nothing, and so needs no log entry.</summary>
    ReadTxn = 18,

    /// <summary>
    /// Reads the stored result of the transaction with this idempotency key, if this shard has applied it. The request's key is the
    /// transaction's smallest key. Its value, a u64, is the <see cref="KvRequest.FingerprintOf(ReadOnlyMemory{byte})"/> of the encoded
    /// transaction.
    /// </summary>
    Recall = 19,

    /// <summary>Reads some of the shard's keys in order, as a <see cref="KvListChunk"/>.</summary>
    List = 20,

    /// <summary>
    /// Transfers the shard's leadership. Its value, a u64, is the node that is to lead, or 0 for whichever can take over soonest.
    /// </summary>
    Transfer = 21,

    /// <summary>An <see cref="EtcdTxn"/> that writes nothing, and so needs no log entry.</summary>
    EtcdRead = 22,

    /// <summary>
    /// A <see cref="List"/> that is answered with an <see cref="EtcdPiece"/>, a piece of the response to etcd's range request.
    /// </summary>
    EtcdList = 23,

    /// <summary>Reads the events for watches: see <see cref="ChangesRequest"/>.</summary>
    Changes = 24,
    ReadLease = 25,
    ListLeases = 26,

    /// <summary>Lists the keys of this shard that are attached to a lease of another shard.</summary>
    ListAttached = 27,

    /// <summary>
    /// Locks the keys of this shard's share (<see cref="TxnPart"/>) of a cross-shard transaction. It is answered with a <see cref="Vote"/>,
    /// which says whether the comparisons hold here, and what the operations would do.
    /// </summary>
    Prepare = 28,

    /// <summary>
    /// Decides a cross-shard transaction in its home shard, whose log makes the decision durable, and writes that shard's
    /// <see cref="TxnPart"/>.
    /// </summary>
    Finish = 29,

    /// <summary>Commits, aborts or cleans up a prepared cross-shard transaction: see <see cref="Resolution"/>.</summary>
    Resolve = 30,

    /// <summary>Evaluates this shard's <see cref="TxnPart"/> at one revision, without locking or writing anything.</summary>
    Evaluate = 31,

    /// <summary>Wraps a read that is forwarded to another node, together with its <see cref="ReadBarrier"/>.</summary>
    ReadAt = 32,

    /// <summary>The leader answers when it has reached the watermark in the request's value, a u64.</summary>
    Reach = 33,

    /// <summary>
    /// Asks for the cluster's newest revision, and never leaves the node. Its value, a u64, is a revision to wait for. With 0, the answer
    /// is linearizable.
    /// </summary>
    NewestRevision = 34,

    /// <summary>Lets a shard serve again after a restore or a recovery: see <see cref="Kv.Reopen"/>.</summary>
    Reopen = 35,

    /// <summary>Ends the expired leases of a <see cref="LeaseBatch"/>. It occurs only inside a <see cref="TxnPart"/>.</summary>
    EndLeases = 36,

    /// <summary>A <see cref="MergeStep"/> that changes one of the two shards of a merge.</summary>
    Merge = 37,

    /// <summary>A <see cref="MergeStep"/> that only reads.</summary>
    MergeRead = 38,

    /// <summary>
    /// Marks the entry at which the replicas' hashes are compared. Its value, a u64, is the ID of a deep check, which hashes all stored
    /// rows, or 0 for an ordinary check.
    /// </summary>
    Check = 40,

    /// <summary>Sets the shard's <see cref="EntryLimit"/>.</summary>
    LimitEntries = 41,

    /// <summary>
    /// Briefly keeps the versions of a revision from being deleted after a compaction, because the answer of a write is being read at that
    /// revision. Its value, a u64, is the revision.
    /// </summary>
    KeepRevision = 42,

    /// <summary>Adds up some of the shard's keys by folder: see <see cref="UsageRequest"/>.</summary>
    Usage = 43,

    /// <summary>Adds an <see cref="Addition"/> to the number in a key. Its TTL or lease applies only if it creates the key.</summary>
    Add = 44,
}

/// <summary>Says who may serve an operation, and whether it may be retried after an attempt that got no answer.</summary>
internal enum OperationKind
{
    Read,

    /// <summary>Only the leader serves it, because only the leader knows the shard's time, or can append up to a watermark.</summary>
    LeaderRead,

    /// <summary>
    /// A leadership transfer. It is not logged, but must not be retried, because the next leader would give its leadership away too.
    /// </summary>
    Handover,
    Write,

    /// <summary>Applying it twice does no harm, so it needs no idempotency key.</summary>
    RepeatableWrite,

    /// <summary>A write that is never retried after an attempt without an answer, even if it has an idempotency key.</summary>
    FinalWrite,
}

/// <summary>The table of operations: what decoding and routing must know of each.</summary>
/// <param name="Since">The release that introduced the operation.</param>
/// <param name="Parse">
/// Validates the request's value, and throws <see cref="MalformedException"/> if it is bad. It is null if the value is plain bytes.
/// </param>
internal sealed record OperationInfo(OperationKind Kind, Release Since, Action<KvRequest>? Parse = null)
{
    private static readonly OperationInfo?[] s_byCode = [.. Enumerable.Range(0, 256).Select(static code => RowOf((KvOperation)code))];

    /// <summary>The feature level that the operation needs.</summary>
    public byte Level => Since.Level;

    public bool IsWrite => Kind is Write or RepeatableWrite or FinalWrite;

    /// <summary>Whether the operation has a <see cref="KvRequest.Key"/>. That field is empty for all other operations.</summary>
    public bool IsOnOneKey { get; private init; }

    /// <summary>
    /// The operation's name in error messages if only leaders may propose it, or else null. A node refuses such an operation from a peer.
    /// </summary>
    public string? LeaderCommand { get; private init; }

    /// <summary>Whether a shard that uses the sequencer must reserve a revision before it appends this operation.</summary>
    public bool NeedsRevision { get; private init; }

    public static OperationInfo Of(KvOperation operation) =>
        s_byCode[(byte)operation] ?? throw new InvariantViolatedException($"operation {(byte)operation}, which Decode refuses");

    /// <summary>Tells whether the operation is a put, an add or a delete.</summary>
    public static bool WritesOneKey(KvOperation operation) => StoresValue(operation) || operation == KvOperation.Delete;

    /// <summary>Tells whether the operation is a put or an add.</summary>
    public static bool StoresValue(KvOperation operation) => operation is KvOperation.Put or KvOperation.Add;

    /// <summary>
    /// Tells whether a shard still applies the operation once it is <i>sealed</i>, which means closed to writes because it is merging into
    /// another shard. None of these operations raises the shard's revision.
    /// </summary>
    /// <remarks>Even Resolve is refused, because its transaction may belong to the shard that has taken over the source's hashes.</remarks>
    public static bool PassesSeal(KvOperation operation) => operation is KvOperation.Merge or KvOperation.Check or KvOperation.KeepRevision;

    /// <summary>Tells whether the operation is a read that may visit many keys or leases.</summary>
    public static bool Scans(KvOperation operation) =>
        operation is KvOperation.List or KvOperation.EtcdList or KvOperation.Usage or KvOperation.ListLeases;

    /// <summary>Tells whether the operation is a read that is usually small, but may return many keys.</summary>
    public static bool ReadsSeveralKeys(KvOperation operation) =>
        operation
            is KvOperation.Evaluate
                or KvOperation.EtcdRead
                or KvOperation.ReadTxn
                or KvOperation.GetMany
                or KvOperation.ReadLease
                or KvOperation.ListAttached;

    private static OperationInfo? RowOf(KvOperation operation) =>
        operation switch
        {
            KvOperation.Put or KvOperation.Delete => new(Write, Releases.First) { IsOnOneKey = true, NeedsRevision = true },
            KvOperation.Add => new(Write, Feature.Counters) { IsOnOneKey = true, NeedsRevision = true },
            KvOperation.Expire => new(Write, Releases.First) { LeaderCommand = "an expire" },
            KvOperation.Batch => new(Write, Releases.First, r => KvBatch.Decode(r.Value)) { NeedsRevision = true },
            KvOperation.Txn => new(Write, Releases.First, r => KvTxn.Decode(r.Value)) { NeedsRevision = true },
            KvOperation.EtcdTxn => new(Write, Feature.Etcd, r => EtcdTxn.DecodeWhole(r.Value)) { NeedsRevision = true },
            KvOperation.Compact => new(Write, Feature.Etcd, ExpectNumber) { NeedsRevision = true },
            KvOperation.Split => new(Write, Feature.Etcd, r => ShardSplit.Decode(r.Value)) { LeaderCommand = "a split" },
            KvOperation.Grant => new(Write, Feature.Etcd, r => LeaseRequest.Decode(r)),
            KvOperation.Revoke => new(Write, Feature.Etcd, r => LeaseRequest.Decode(r)) { NeedsRevision = true },
            KvOperation.Renew => new(RepeatableWrite, Feature.Etcd, r => LeaseRequest.Decode(r)),
            KvOperation.KeepHistory => new(Write, Feature.HistorySettings, r => HistoryRule.Decode(r.Value))
            {
                LeaderCommand = "a rule of history",
            },
            KvOperation.LimitEntries => new(Write, Feature.EntryLimit, r => EntryLimit.Decode(r.Value))
            {
                LeaderCommand = "an entry limit",
            },
            KvOperation.Adopt => new(Write, Feature.Sequence) { LeaderCommand = "an adoption" },
            KvOperation.Reopen => new(Write, Feature.Backups, r => Reopen.Decode(r.Value)) { LeaderCommand = "a reopening" },
            KvOperation.EndLeases => new(Write, Feature.BatchedExpiry, r => LeaseBatch.Decode(r.Value))
            {
                LeaderCommand = "a batch of leases",
            },
            KvOperation.Merge => new(RepeatableWrite, Feature.Merges, MergeStep.Validate),
            KvOperation.MergeRead => new(LeaderRead, Feature.Merges, MergeStep.Validate),
            KvOperation.Fill => new(Write, Feature.Sequence) { LeaderCommand = "a fill", NeedsRevision = true },
            KvOperation.Check => new(Write, Feature.ReplicaChecks, ExpectNumber) { LeaderCommand = "a check" },
            KvOperation.Admit => new(RepeatableWrite, Feature.Sequence, r => LeaseTicket.Decode(r.Value)) { NeedsRevision = true },
            KvOperation.Prepare => new(RepeatableWrite, Feature.Sequence, r => TxnPart.DecodeWhole(r.Value)) { NeedsRevision = true },
            KvOperation.Finish => new(FinalWrite, Feature.Sequence, r => TxnPart.DecodeWhole(r.Value)) { NeedsRevision = true },
            KvOperation.Resolve => new(RepeatableWrite, Feature.Sequence, r => Resolution.Decode(r.Value)),
            KvOperation.KeepRevision => new(RepeatableWrite, Feature.DeferredAnswers, ExpectNumber),
            KvOperation.Usage => new(Read, Feature.Quotas, r => UsageRequest.Decode(r.Value)),
            KvOperation.Evaluate => new(Read, Feature.Sequence, r => TxnPart.DecodeWhole(r.Value)),
            KvOperation.ListAttached => new(Read, Feature.Sequence, r => LeaseRequest.Decode(r)),
            KvOperation.ReadAt => new(Read, Feature.Sequence, r => ReadBarrier.Unwrap(r.Value)),
            KvOperation.Reach => new(LeaderRead, Feature.Sequence, ExpectNumber),
            KvOperation.NewestRevision => new(Read, Feature.Sequence, ExpectNumber) { LeaderCommand = "a request for the newest revision" },
            KvOperation.Get => new(Read, Releases.First) { IsOnOneKey = true },
            KvOperation.GetMany => new(Read, Releases.First, r => KvGets.Decode(r.Value)),
            KvOperation.ReadTxn => new(Read, Releases.First, r => ExpectNoWrite(KvTxn.Decode(r.Value).HasWrites)),
            KvOperation.Recall => new(Read, Releases.First, ExpectNumber) { IsOnOneKey = true },
            KvOperation.List => new(Read, Releases.First, r => KvListRequest.Decode(r.Value)),
            KvOperation.Transfer => new(Handover, Releases.First, ExpectNumber),
            KvOperation.EtcdRead => new(Read, Feature.Etcd, r => ExpectNoWrite(EtcdTxn.HasWrites(EtcdTxn.DecodeWhole(r.Value)))),
            KvOperation.EtcdList => new(Read, Feature.Etcd, r => KvListRequest.Decode(r.Value)),
            KvOperation.Changes => new(Read, Feature.Etcd, r => ChangesRequest.Decode(r.Value)),
            KvOperation.ReadLease or KvOperation.ListLeases => new(LeaderRead, Feature.Etcd, r => LeaseRequest.Decode(r)),
            _ => null,
        };

    private static void ExpectNumber(KvRequest request)
    {
        if (request.Value.Length == 8)
            return;
        string subject = request.Operation == KvOperation.Recall ? "a fingerprint of" : $"a {request.Operation} whose number has";
        throw new MalformedException($"{subject} {request.Value.Length} bytes");
    }

    private static void ExpectNoWrite(bool hasWrites)
    {
        if (hasWrites)
            throw new MalformedException("a write in a transaction that is only read");
    }
}
