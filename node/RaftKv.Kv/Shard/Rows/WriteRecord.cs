using System.Runtime.InteropServices;
using RaftKv.Contracts;
using RaftKv.MultiRaft.Wire;
using RaftKv.Raft;

namespace RaftKv.Kv;

/// <summary>
/// What became of a write with an idempotency key, so that a repetition is answered with the first result instead of being applied again.
/// It holds revisions and no values: a repetition reads what a transaction's gets had found at their revisions.
/// </summary>
/// <param name="Fingerprint">Of the whole request; another request under the same name is refused.</param>
/// <param name="Index">Of the entry that was applied first, and <paramref name="Term"/> its term.</param>
/// <remarks>
/// <code>
/// fingerprint u64 | index | term | flags u8 | result
/// flags: 1 a transaction | 2 a write refused by its condition, or a transaction whose comparisons held | 4 a write of a key that had a value
///
/// result of a write:        revision | prev revision | created | version
/// result of a transaction:  revision | item count | item…
/// item:                     existed u8 | revision | prev revision | created | version | ttl ms
///
/// numbers of no size: <see cref="VarInt"/>
/// </code>
/// </remarks>
internal readonly record struct WriteRecord(ulong Fingerprint, LogIndex Index, Term Term, ReadOnlyMemory<byte> Result)
{
    private const byte TxnFlag = 1;
    private const byte RefusedFlag = 2;
    private const byte SucceededFlag = 2;
    private const byte ExistedFlag = 4;
    private const int LeastItemBytes = 6;

    public bool IsTxn => (Result.Span[0] & TxnFlag) != 0;

    /// <summary>Throws <see cref="MalformedException"/>.</summary>
    public static WriteRecord Read(byte[] bytes)
    {
        ByteReader reader = new(bytes);
        WriteRecord record = new(reader.U64(), new LogIndex(VarInt.Read(ref reader)), new Term(VarInt.Read(ref reader)), reader.Rest);
        return record.Result.IsEmpty ? throw new MalformedException("a record without a result") : record;
    }

    /// <summary>Writes a record up to its result, which follows.</summary>
    public static void WriteHeader(ByteWriter writer, ulong fingerprint, in Entry first)
    {
        writer.U64(fingerprint);
        VarInt.Write(writer, first.Index.Value);
        VarInt.Write(writer, first.Term.Value);
    }

    public static void Write(ByteWriter writer, in KvApplied result)
    {
        writer.U8((byte)((result.Error is null ? 0 : RefusedFlag) | (result.Existed ? ExistedFlag : 0)));
        VarInt.Write(writer, result.Revision);
        VarInt.Write(writer, result.PrevRevision);
        VarInt.Write(writer, result.Created);
        VarInt.Write(writer, result.Version);
    }

    public static void Write(ByteWriter writer, KvTxnApplied result)
    {
        writer.U8((byte)(TxnFlag | (result.Succeeded ? SucceededFlag : 0)));
        VarInt.Write(writer, result.Revision);
        VarInt.Write(writer, (ulong)result.Items.Length);
        foreach (KvTxnItem item in result.Items)
        {
            writer.U8(item.Existed ? (byte)1 : (byte)0);
            VarInt.Write(writer, item.Revision);
            VarInt.Write(writer, item.PrevRevision);
            VarInt.Write(writer, item.Created);
            VarInt.Write(writer, item.Version);
            VarInt.Write(writer, item.TtlMillis);
        }
    }

    /// <summary>The first result of a put or delete, as a replay.</summary>
    public KvApplied ReplayWrite(ShardEpoch epoch)
    {
        ByteReader reader = new(Result);
        byte flags = reader.U8();
        KvApplied first = new((flags & RefusedFlag) != 0 ? ErrorCode.PreconditionFailed : null,
            VarInt.Read(ref reader), VarInt.Read(ref reader), VarInt.Read(ref reader), VarInt.Read(ref reader), (flags & ExistedFlag) != 0, epoch, Index, Term);
        reader.ExpectEnd();
        return first;
    }

    /// <summary>The first result of a transaction, as a replay. The values that its gets had found are marked as gone.</summary>
    public KvTxnApplied ReplayTxn(ShardEpoch epoch)
    {
        ByteReader reader = new(Result);
        byte flags = reader.U8();
        ulong revision = VarInt.Read(ref reader);
        ulong count = VarInt.Read(ref reader);
        if (count > (ulong)(reader.Remaining / LeastItemBytes)) throw new MalformedException($"a record of {count} items in {reader.Remaining} bytes");
        KvTxnItem[] items = new KvTxnItem[count];
        for (int i = 0; i < items.Length; i++)
        {
            bool existed = reader.U8() != 0;
            items[i] = new KvTxnItem(VarInt.Read(ref reader), VarInt.Read(ref reader), VarInt.Read(ref reader), VarInt.Read(ref reader), existed, VarInt.Read(ref reader));
            items[i] = items[i] with { IsValueGone = items[i].IsFound };
        }

        reader.ExpectEnd();
        return new KvTxnApplied(null, (flags & SucceededFlag) != 0, revision, ImmutableCollectionsMarshal.AsImmutableArray(items), epoch, Index, Term);
    }
}
