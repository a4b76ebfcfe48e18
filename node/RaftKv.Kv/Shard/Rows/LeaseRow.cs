using RaftKv.MultiRaft.Ports;
using RaftKv.MultiRaft.Wire;

namespace RaftKv.Kv;

/// <param name="DeadlineMillis">In shard time.</param>
/// <param name="Keys">How many are attached.</param>
/// <param name="IsLoose">A key that is not at its home was attached, which only a cluster of one shard allows.</param>
/// <param name="EndBytes">What its end will read and write: see <see cref="EntryWork.OfLeasedKey"/>. Keys that were attached before
/// feature level 2 are not in it.</param>
/// <remarks><code>home u64 | ttl ms u64 | deadline ms u64 | keys u32 | loose u8 | end bytes u64 (absent: 0)</code></remarks>
internal readonly record struct LeaseRow(ulong Home, ulong TtlMillis, ulong DeadlineMillis, uint Keys, bool IsLoose, long EndBytes = 0)
{
    /// <summary>The most that a row has.</summary>
    public const int Bytes = 37;

    public static bool Parses(ReadOnlySpan<byte> row) => row.Length is Bytes or Bytes - sizeof(long);

    public static LeaseRow Read(byte[] row)
    {
        ByteReader reader = new(Parses(row) ? row : Whole(row, Bytes));
        return new LeaseRow(reader.U64(), reader.U64(), reader.U64(), reader.U32(), reader.U8() != 0, row.Length == Bytes ? (long)reader.U64() : 0);
    }

    public static byte[] Whole(ReadOnlySpan<byte> row, int length) =>
        row.Length == length ? row.ToArray() : throw new StoreDamagedException($"a lease row has {row.Length} bytes in place of {length}");

    public void Write(ByteWriter writer)
    {
        writer.U64(Home);
        writer.U64(TtlMillis);
        writer.U64(DeadlineMillis);
        writer.U32(Keys);
        writer.U8(IsLoose ? (byte)1 : (byte)0);
        if (EndBytes != 0) writer.U64((ulong)EndBytes);
    }
}
