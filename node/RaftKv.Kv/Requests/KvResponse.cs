using System.Buffers.Binary;
using System.Collections.Immutable;
using System.Runtime.InteropServices;
using RaftKv.Contracts;
using RaftKv.MultiRaft.Wire;
using RaftKv.Raft;

namespace RaftKv.Kv;

/// <summary>The answer to a request: a position, revisions and what was asked for; or an error with its outcome.</summary>
/// <remarks>
/// <code>
/// error code (text, empty = none) | detail (text) | node (text) | group u64 | epoch version u64 | epoch conf version u64
/// | term u64 | index u64 | revision u64 | prev revision u64 | created u64 | version u64 | existed u8 | flags u8 | ttl ms u64
/// | value (block) | leader hint u64 | age µs i64 (-1 = unknown, or not stale) | succeeded u8
/// | lease i64 (only with flag 8) | conflict (flag 16) | decision (flag 32) | item count u32 | item…
/// an item is a response without items
/// flags: 1 replayed, 2 by lease, 4 the shard's revision stands in the place of the prev revision (protocol 2),
/// 64 read without a frame
/// </code>
/// </remarks>
public sealed record KvResponse
{
    /// <summary>Of an encoded response with nothing in its texts and value.</summary>
    private const int LeastBytes = 119;
    private const byte ReplayFlag = 1;
    private const byte LeaseFlag = 2;
    private const byte ShardRevisionFlag = 4;
    private const byte KeyLeaseFlag = 8;
    private const byte ConflictFlag = 16;
    private const byte DecisionFlag = 32;
    private const byte NoReadRevisionFlag = 64;

    /// <summary>Null when the request succeeded.</summary>
    public ErrorCode? Error { get; init; }

    public string Detail { get; init; } = "";

    /// <summary>The node that served it.</summary>
    public string Node { get; init; } = "";

    public GroupId Group { get; init; }

    public ShardEpoch Epoch { get; init; } = ShardEpoch.Initial;

    public Term Term { get; init; }

    /// <summary>Of the entry, or the applied index of the state that a read was served from.</summary>
    public LogIndex Index { get; init; }

    /// <summary>
    /// Of the write, or the key's mod revision; after a refused condition the key's current one, 0 if absent; after a read that was refused
    /// for its revision the shard's newest one.
    /// </summary>
    public ulong Revision { get; init; }

    /// <summary>For a write: the revision of the value it replaced, 0 if none.</summary>
    public ulong PrevRevision { get; init; }

    /// <summary>
    /// For a get: the last revision of the shard in the state it was served from. Null for all else, and if a node of the first release
    /// served it.
    /// </summary>
    public ulong? ShardRevision { get; init; }

    /// <summary>The revision at which the key came into being.</summary>
    public ulong Created { get; init; }

    /// <summary>How often the key was written since; 1 at its creation.</summary>
    public ulong Version { get; init; }

    /// <summary>Whether the key had a value: found by a get, replaced by a put, deleted by a delete.</summary>
    public bool Existed { get; init; }

    /// <summary>The first result of an earlier attempt with the same idempotency key: position and revisions are the first one's.</summary>
    public bool IsReplay { get; init; }

    /// <summary>A read for which the leader relied on its lease.</summary>
    public bool IsByLease { get; init; }

    /// <summary>A read that a shard which takes numbers has served without a mark. It is set on the new answer, which spares gets a copy.</summary>
    internal bool LacksReadRevision { get; set; }

    /// <summary>For a get: how much longer the value lives, at the state it was read from; 0 is for ever.</summary>
    public ulong TtlMillis { get; init; }

    /// <summary>For a get: the lease that the key ends with; 0 is none.</summary>
    public long Lease { get; init; }

    /// <summary>
    /// What a get found; for a list a <see cref="KvListChunk"/>; for gets of which not even the first fitted what <see cref="UnfitBytes"/>
    /// reads; with an error what <see cref="Exceeded"/> reads.
    /// </summary>
    public ReadOnlyMemory<byte> Value { get; init; }

    /// <summary>In place of a value. It is encoded only for another node, so events are not copied on their way to the watchers here.</summary>
    internal ChangesChunk? Changes { get; init; }

    /// <summary>With no-leader: who leads as far as the answering node knows; default if it does not.</summary>
    public NodeId LeaderHint { get; init; }

    /// <summary>
    /// For a stale read: for how long at most the state it was served from may have lacked something committed, in µs, as of when it was
    /// asked for at the node that served it; null if that is not known, and for all else.
    /// </summary>
    public long? AgeMicros { get; init; }

    /// <summary>For a transaction: whether its comparisons held.</summary>
    public bool Succeeded { get; init; }

    /// <summary>For a request on several keys: what became of each item, in their order. If the whole was refused there are none.</summary>
    public ImmutableArray<KvResponse> Items { get; init; } = [];

    /// <summary>With an error: what the node must do to bring the write about. Only shards that take numbers say so.</summary>
    public Conflict? Conflict { get; init; }

    /// <summary>In the answer to a Finish or an Outcome. Null: the transaction has not taken effect.</summary>
    public TxnDecision? Decision { get; init; }

    /// <summary>See <see cref="Merged"/>. Until then its items are the answers of the shards. It never leaves the node.</summary>
    internal Func<KvResponse>? Merge { get; init; }

    /// <summary>Of its values, its items' included.</summary>
    public long ValueBytes
    {
        get
        {
            long bytes = Changes?.Bytes ?? Value.Length;
            foreach (KvResponse item in Items) bytes += item.Value.Length;
            return bytes;
        }
    }

    public static KvResponse Fail(ErrorCode error, string detail, string node = "", GroupId group = default) =>
        new() { Error = error, Detail = detail, Node = node, Group = group };

    /// <summary>
    /// The same refusal with its limit and the actual value. The value carries them, limit u64 | actual u64: the format has no others to
    /// spare.
    /// </summary>
    public KvResponse Over(long limit, long actual)
    {
        byte[] numbers = new byte[16];
        BinaryPrimitives.WriteInt64LittleEndian(numbers, limit);
        BinaryPrimitives.WriteInt64LittleEndian(numbers.AsSpan(8), actual);
        return this with { Value = numbers };
    }

    /// <summary>The length of the first value of several gets, when it alone was too much; null otherwise.</summary>
    public long? UnfitBytes => Items.IsEmpty && Value.Length == 8 ? BinaryPrimitives.ReadInt64LittleEndian(Value.Span) : null;

    internal KvResponse WithUnfit(long bytes)
    {
        byte[] number = new byte[8];
        BinaryPrimitives.WriteInt64LittleEndian(number, bytes);
        return this with { Value = number };
    }

    /// <summary>The limit that refused the request, and the actual value; null where there is none.</summary>
    public (long Limit, long Actual)? Exceeded => Error is not null && Value.Length == 16
        ? (BinaryPrimitives.ReadInt64LittleEndian(Value.Span), BinaryPrimitives.ReadInt64LittleEndian(Value.Span[8..]))
        : null;

    /// <summary>A refusal that speaks of one attempt only: it says nothing about an earlier one.</summary>
    public bool IsOfThisAttemptOnly =>
        Error == ErrorCode.IdempotencyWindowPassed
        || (Error is { Outcome: ErrorOutcome.NotApplied } error && error != ErrorCode.PreconditionFailed && error != ErrorCode.IdempotencyKeyReused);

    /// <summary>What this answer says of a write with an idempotency key of which an earlier attempt ended unknown.</summary>
    /// <remarks>
    /// "Window passed" must not reach the client then. A client that was never without an answer takes it for the fault of its clock, and
    /// sends the write again with a new key: the write would be applied twice.
    /// </remarks>
    public KvResponse AfterUnknown()
    {
        if (IsOfThisAttemptOnly) return this with { Error = ErrorCode.OutcomeUnknown, Value = default, Detail = $"an earlier attempt may have been applied; the last one ended with {Error!.Code}: {Detail}" };
        return Items.IsEmpty ? this : this with { Items = [.. Items.Select(item => item.AfterUnknown())] };
    }

    /// <summary>
    /// The same for a node of the first release. That has another name for one of the errors, and would show a value that a repeated
    /// transaction has lost as an empty one.
    /// </summary>
    public KvResponse ForFirstRelease()
    {
        if (IsReplay && Items.FirstOrDefault(item => item.Error == ErrorCode.RevisionCompacted) is { } gone) return Fail(ErrorCode.OutcomeUnknown, $"it was applied, but {gone.Detail}", Node, Group);
        KvResponse known = Error == ErrorCode.IdempotencyKeyAhead ? this with { Error = ErrorCode.BadIdempotencyKey, ShardRevision = null } : this with { ShardRevision = null, Lease = 0 };
        return Items.Any(item => item.Error == ErrorCode.IdempotencyKeyAhead || item.ShardRevision is not null) ? known with { Items = [.. Items.Select(item => item.ForFirstRelease())] } : known;
    }

    /// <summary>Whether a shard has refused it, or one of its items, because it does not own the key any more.</summary>
    public bool IsMisrouted => Error == ErrorCode.WrongShard || Items.Any(static item => item.Error == ErrorCode.WrongShard);

    /// <summary>Whether it, or one of its gets, has named a revision that the shard has not reached.</summary>
    internal bool IsAhead => Error == ErrorCode.BadRevision || Items.Any(static item => item.Error == ErrorCode.BadRevision);

    /// <summary>
    /// The answer as its client must see it. Merging the answers of shards may take long, so a plan leaves that to the thread that waits.
    /// </summary>
    public KvResponse Merged() => Merge?.Invoke() ?? this;

    /// <summary>With one sequence, for a call whose deadline has passed: what the node would have mended next is no fault of the client.</summary>
    internal KvResponse OutOfTime() => Conflict?.Kind is ConflictKind.Spans or ConflictKind.NoTicket
        ? this with { Error = ErrorCode.Deadline, Detail = "the deadline passed before its other shards could be asked; nothing was applied" }
        : this;

    public void Write(ByteWriter writer)
    {
        writer.Text(Error?.Code ?? "");
        writer.Text(Detail);
        writer.Text(Node);
        writer.U64(Group.Value);
        writer.U64(Epoch.Version);
        writer.U64(Epoch.ConfVersion);
        writer.U64(Term.Value);
        writer.U64(Index.Value);
        writer.U64(Revision);
        writer.U64(ShardRevision ?? PrevRevision);
        writer.U64(Created);
        writer.U64(Version);
        writer.U8(Existed ? (byte)1 : (byte)0);
        int optional = (ShardRevision is not null ? ShardRevisionFlag : 0) | (Lease != 0 ? KeyLeaseFlag : 0)
            | (Conflict is not null ? ConflictFlag : 0) | (Decision is not null ? DecisionFlag : 0) | (LacksReadRevision ? NoReadRevisionFlag : 0);
        writer.U8((byte)((IsReplay ? ReplayFlag : 0) | (IsByLease ? LeaseFlag : 0) | optional));
        writer.U64(TtlMillis);
        writer.U32((uint)(Changes?.Bytes ?? Value.Length));
        if (Changes is null) writer.Raw(Value.Span);
        else Changes.Write(writer);
        writer.U64(LeaderHint.Value);
        writer.U64((ulong)(AgeMicros ?? -1));
        writer.U8(Succeeded ? (byte)1 : (byte)0);
        if (Lease != 0) writer.U64((ulong)Lease);
        Conflict?.Write(writer);
        if (Decision is not null) TxnDecision.Write(writer, Decision);
        writer.U32((uint)Items.Length);
        foreach (KvResponse item in Items) item.Write(writer);
    }

    public static KvResponse Read(ref ByteReader reader)
    {
        KvResponse response = ReadOne(ref reader, out int items);
        if (items == 0) return response;
        KvResponse[] read = new KvResponse[items];
        for (int i = 0; i < items; i++)
        {
            read[i] = ReadOne(ref reader, out int nested);
            if (nested > 0) throw new MalformedException("items within an item");
        }

        return response with { Items = ImmutableCollectionsMarshal.AsImmutableArray(read) };
    }

    private static KvResponse ReadOne(ref ByteReader reader, out int items)
    {
        string code = reader.Text();
        byte flags;
        KvResponse response = new()
        {
            // A code this build does not know comes from a newer node; what it means for the outcome is unknown.
            Error = code.Length == 0 ? null : ErrorCode.Find(code) ?? ErrorCode.OutcomeUnknown,
            Detail = reader.Text(),
            Node = reader.Text(),
            Group = new GroupId(reader.U64()),
            Epoch = new ShardEpoch(reader.U64(), reader.U64()),
            Term = new Term(reader.U64()),
            Index = new LogIndex(reader.U64()),
            Revision = reader.U64(),
            PrevRevision = reader.U64(),
            Created = reader.U64(),
            Version = reader.U64(),
            Existed = reader.U8() != 0,
            IsReplay = ((flags = reader.U8()) & ReplayFlag) != 0,
            IsByLease = (flags & LeaseFlag) != 0,
            LacksReadRevision = (flags & NoReadRevisionFlag) != 0,
            TtlMillis = reader.U64(),
            Value = reader.Block(),
            LeaderHint = new NodeId(reader.U64()),
            AgeMicros = (long)reader.U64() is >= 0 and var age ? age : null,
            Succeeded = reader.U8() != 0,
            Lease = (flags & KeyLeaseFlag) == 0 ? 0 : (long)reader.U64(),
            Conflict = (flags & ConflictFlag) == 0 ? null : Conflict.Read(ref reader),
            Decision = (flags & DecisionFlag) == 0 ? null : TxnDecision.Read(ref reader),
        };
        items = reader.Count(LeastBytes);
        return (flags & ShardRevisionFlag) == 0 ? response : response with { ShardRevision = response.PrevRevision, PrevRevision = 0 };
    }
}
