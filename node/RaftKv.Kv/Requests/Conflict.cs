using RaftKv.Contracts;
using RaftKv.MultiRaft.Wire;

namespace RaftKv.Kv;

/// <summary>The numbers are on the wire.</summary>
public enum ConflictKind : byte
{
    /// <summary>The entry's number was not above the shard's revision.</summary>
    Late,

    /// <summary>A transaction over shards holds some of its keys, or an older one waits for them.</summary>
    Locked,

    /// <summary>The leader's node gets no answer from the sequencer.</summary>
    NoSequencer,

    /// <summary>Some of its keys, or the lock of its fence, are in other shards.</summary>
    Spans,

    /// <summary>It attaches a key to a lease of another shard, and has no valid ticket.</summary>
    NoTicket,

    /// <summary>The request ends or grants a lease, and needs more shards for that than have voted.</summary>
    Spread,

    /// <summary>The home has told a part that transactions up to this id are aborted.</summary>
    Aborted,

    /// <summary>A compaction has passed the frame that a transaction is read at.</summary>
    Compacted,
}

/// <summary>Why a shard has done nothing with a request that the node can still bring about. It is definite, and never recorded.</summary>
/// <param name="Holder">With <see cref="ConflictKind.Locked"/>: the oldest transaction in the way. With Aborted: the home's floor.</param>
/// <param name="Spread">With <see cref="ConflictKind.Spread"/>: the lease's.</param>
/// <remarks><code>kind u8 | holder | spread u64</code></remarks>
public sealed record Conflict(ConflictKind Kind, TxnId Holder = default, ulong Spread = 0)
{
    /// <summary>What a client is told if its deadline passes, or if its node does not make calls over shards.</summary>
    public (ErrorCode Error, string Detail) Refusal => Kind switch
    {
        ConflictKind.Late => (ErrorCode.Deadline, "its revision was overtaken each time that it was tried"),
        ConflictKind.Locked => (ErrorCode.Deadline, "a transaction over several shards holds its keys"),
        ConflictKind.NoSequencer => (ErrorCode.NoLeader, "the controller's leader, which gives out revisions, does not answer; nothing was appended"),
        ConflictKind.Spans => (ErrorCode.SpansShards, "its keys, or the lock of its fence, are in several shards: give them the same {tag}"),
        ConflictKind.NoTicket => (ErrorCode.LeaseElsewhere, "no lease of this id has the key's tag: grant it with the {tag} that its keys have"),
        ConflictKind.Spread => (ErrorCode.Deadline, "the lease needs further shards, and no time was left to ask them"),
        ConflictKind.Compacted => (ErrorCode.Deadline, "a compaction has overtaken the read"),
        _ => (ErrorCode.Deadline, "the transaction took so long between its shards that it was aborted"),
    };

    public KvResponse ToResponse(string node, Raft.GroupId group) => KvResponse.Fail(Refusal.Error, Refusal.Detail, node, group) with { Conflict = this };

    public void Write(ByteWriter writer)
    {
        writer.U8((byte)Kind);
        Holder.Write(writer);
        writer.U64(Spread);
    }

    public static Conflict Read(ref ByteReader reader) => new(reader.OneOf<ConflictKind>(), TxnId.Read(ref reader), reader.U64());
}
