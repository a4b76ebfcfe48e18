using RaftKv.MultiRaft.Wire;

namespace RaftKv.Kv;

/// <summary>That a transaction over shards has taken effect.</summary>
/// <param name="Path">Whether the comparisons held, for the transaction and each nested one that was reached.</param>
/// <remarks><code>revision u64 | list of u8</code></remarks>
public sealed record TxnDecision(ulong Revision, List<bool> Path)
{
    public static void Write(ByteWriter writer, TxnDecision decision)
    {
        writer.U64(decision.Revision);
        writer.List(decision.Path, Compounds.Flag);
    }

    public static TxnDecision Read(ref ByteReader reader) => new(reader.U64(), reader.List(Compounds.Flag));
}

/// <summary>The numbers are in log entries.</summary>
public enum ResolutionKind : byte
{
    /// <summary>To a part: write, and unlock. It cannot be refused.</summary>
    Commit,

    /// <summary>To a part: unlock.</summary>
    Abort,

    /// <summary>To the home: answer with the decision. Without one, never make one.</summary>
    Outcome,

    /// <summary>To the home: every part has the decision.</summary>
    Forget,
}

/// <summary>The value of a <see cref="KvOperation.Resolve"/>. Each kind may come twice, or late.</summary>
/// <param name="Hash">The shard must own it.</param>
/// <remarks><code>kind u8 | id | hash u64 | decision (optional; only a commit has one)</code></remarks>
public sealed record Resolution(ResolutionKind Kind, TxnId Id, ulong Hash, TxnDecision? Decision = null)
{
    public KvRequest ToRequest()
    {
        ByteWriter writer = new(64);
        writer.U8((byte)Kind);
        Id.Write(writer);
        writer.U64(Hash);
        writer.Optional(Decision, TxnDecision.Write);
        return new KvRequest(KvOperation.Resolve, default, writer.WrittenMemory);
    }

    /// <summary>Throws <see cref="MalformedException"/>.</summary>
    public static Resolution Decode(ReadOnlyMemory<byte> bytes)
    {
        ByteReader reader = new(bytes);
        Resolution read = new(reader.OneOf<ResolutionKind>(), TxnId.Read(ref reader), reader.U64(), reader.Optional(TxnDecision.Read));
        reader.ExpectEnd();
        return read.Kind == ResolutionKind.Commit == read.Decision is not null ? read : throw new MalformedException($"{read.Kind} and its decision");
    }
}
