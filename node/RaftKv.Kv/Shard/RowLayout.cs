using System.Buffers.Binary;
using RaftKv.MultiRaft.Wire;

namespace RaftKv.Kv;

/// <summary>How a shard's state lies in its ordered store.</summary>
/// <remarks>
/// <code>
/// row               key                                              value
/// meta              01                                               see <see cref="ShardMeta"/>
/// configuration     02                                               the group's members
/// history           03                                               see <see cref="History"/>
/// purge             04                                               after a split: the version row at which the purge goes on
/// lease pause       05                                               see <see cref="LeaseTable"/>
/// open deadline     06                                               the key of the <see cref="OpenDeadlineRow"/>
/// write record      08 | <see cref="WriteId"/>                       see <see cref="WriteRecord"/>, or several: <see cref="WriteRecords"/>
/// record deadline   09 | deadline ms (u64 BE) | <see cref="WriteId"/>                    see <see cref="ExpiringRecord"/>
/// version           10 | escaped key | ~revision (u64 BE)            kind u8 (0 put, 1 delete) | created u64 LE | version u64 LE | deadline ms u64 LE | value
///                   (kind 2 is a put with a lease, whose id stands in the place of the deadline)
///                   (with 4 added to the kind it is a run's row, whose key has the run's first revision: see <see cref="ValuePlacement"/>.
///                   It tells of the last version. In the value's place stand its length u32 LE | its revision u64 LE)
/// change index      20 | revision (u64 BE) | …                       see <see cref="ChangeRow"/>
/// dedup record      30 | escaped key | length u8 | idempotency key | item (u32 BE)      see <see cref="DedupRecord"/>; made at feature level 0 only
/// dedup deadline    31 | deadline ms (u64 BE) | dedup record's key without its tag      empty
/// ttl deadline      32 | deadline ms (u64 BE) | revision (u64 BE) | key                  empty
/// lease             40 | id (u64 BE)                                 see <see cref="LeaseRow"/>
/// attachment        41 | id (u64 BE) | key                           empty
///
/// escaped key: every 00 becomes 00 FF, and 00 01 ends it; so byte order is key order, and no key is a prefix of another
/// ~revision:   descending, so that the newest version of a key is the first at or after its prefix
/// </code>
/// A point read and a read of the past find their row by one seek: to (key, ~revision), the newest at or below it.
/// </remarks>
internal static class RowLayout
{
    public const byte MetaTag = 0x01;
    public const byte ConfigurationTag = 0x02;
    public const byte HistoryTag = 0x03;
    public const byte PurgeTag = 0x04;
    public const byte LeasePauseTag = 0x05;
    public const byte OpenDeadlineTag = 0x06;

    /// <summary>Below the change index, which a store can keep out of its compactions while no other rows follow it.</summary>
    public const byte RecordTag = 0x08;
    public const byte RecordDeadlineTag = 0x09;
    public const byte VersionTag = 0x10;
    public const byte ChangeTag = 0x20;
    public const byte DedupTag = 0x30;
    public const byte DedupDeadlineTag = 0x31;
    public const byte TtlDeadlineTag = 0x32;
    public const byte LeaseTag = 0x40;
    public const byte AttachmentTag = 0x41;
    public const int LeaseKeyBytes = 9;
    public const int DeadlineBytes = 9;
    public const int VersionHeaderBytes = 25;
    private const byte DeleteKind = 1;
    private const byte LeasedKind = 2;
    private const byte RunKind = 4;
    private const byte EscapeByte = 0x00;
    private const byte EscapedZero = 0xFF;
    private const byte EndOfKey = 0x01;
    private const int RevisionBytes = 8;

    public static ReadOnlySpan<byte> MetaKey => [MetaTag];

    /// <summary>The group's members: <see cref="RaftKv.Raft.Configuration.ToBytes"/>.</summary>
    public static ReadOnlySpan<byte> ConfigurationKey => [ConfigurationTag];

    public static ReadOnlySpan<byte> HistoryKey => [HistoryTag];

    public static ReadOnlySpan<byte> PurgeKey => [PurgeTag];

    public static ReadOnlySpan<byte> LeasePauseKey => [LeasePauseTag];

    public static ReadOnlySpan<byte> OpenDeadlineKey => [OpenDeadlineTag];

    /// <summary>Writes the key of a lease, or what the keys of its attachments begin with.</summary>
    public static void WriteLeaseKey(ByteWriter writer, byte tag, long id)
    {
        writer.U8(tag);
        BinaryPrimitives.WriteInt64BigEndian(writer.Take(8), id);
    }

    public static long LeaseOf(ReadOnlySpan<byte> rowKey) => BinaryPrimitives.ReadInt64BigEndian(rowKey[1..]);

    /// <summary>Writes the prefix that all versions of <paramref name="key"/> share.</summary>
    public static void WriteKeyPrefix(ByteWriter writer, ReadOnlySpan<byte> key)
    {
        writer.U8(VersionTag);
        WriteEscaped(writer, key);
    }

    /// <summary>Writes the key of a dedup record. Its idempotency key has at most 255 bytes.</summary>
    public static void WriteDedupKey(ByteWriter writer, ReadOnlySpan<byte> key, ReadOnlySpan<byte> idempotencyKey, uint item)
    {
        writer.U8(DedupTag);
        WriteEscaped(writer, key);
        writer.U8(checked((byte)idempotencyKey.Length));
        writer.Raw(idempotencyKey);
        BinaryPrimitives.WriteUInt32BigEndian(writer.Take(4), item);
    }

    /// <summary>The idempotency key in a dedup record's key.</summary>
    public static ReadOnlySpan<byte> IdempotencyKeyOf(ReadOnlySpan<byte> dedupKey)
    {
        int end = 1;
        while (dedupKey[end] != EscapeByte || dedupKey[end + 1] != EndOfKey) end += dedupKey[end] == EscapeByte ? 2 : 1;
        return dedupKey.Slice(end + 3, dedupKey[end + 2]);
    }

    /// <summary>Writes the key of the deadline row of a dedup record.</summary>
    public static void WriteDedupDeadlineKey(ByteWriter writer, ulong deadlineMillis, ReadOnlySpan<byte> dedupKey)
    {
        WriteDeadline(writer, DedupDeadlineTag, deadlineMillis);
        writer.Raw(dedupKey[1..]);
    }

    /// <summary>The key of the dedup record that a deadline row points to.</summary>
    public static byte[] DedupKeyOf(ReadOnlySpan<byte> deadlineKey) => [DedupTag, .. deadlineKey[DeadlineBytes..]];

    public static void WriteRecordKey(ByteWriter writer, in WriteId id)
    {
        writer.U8(RecordTag);
        id.Write(writer);
    }

    public static void WriteRecordDeadlineKey(ByteWriter writer, ulong deadlineMillis, in WriteId id)
    {
        WriteDeadline(writer, RecordDeadlineTag, deadlineMillis);
        id.Write(writer);
    }

    /// <summary>Writes the key of the deadline row of a version. By its key too: a transaction's writes share a revision.</summary>
    public static void WriteTtlDeadlineKey(ByteWriter writer, ulong deadlineMillis, ulong revision, ReadOnlySpan<byte> key)
    {
        WriteDeadline(writer, TtlDeadlineTag, deadlineMillis);
        BinaryPrimitives.WriteUInt64BigEndian(writer.Take(8), revision);
        writer.Raw(key);
    }

    public static ulong TtlRevisionOf(ReadOnlySpan<byte> deadlineKey) => BinaryPrimitives.ReadUInt64BigEndian(deadlineKey[DeadlineBytes..]);

    /// <summary>The key whose version a ttl deadline row is of.</summary>
    public static ReadOnlySpan<byte> TtlKeyOf(ReadOnlySpan<byte> deadlineKey) => deadlineKey[17..];

    /// <summary>The deadline of a row of <paramref name="tag"/>, or null when the row is another kind's.</summary>
    public static ulong? DeadlineOf(ReadOnlySpan<byte> rowKey, byte tag) => rowKey.Length > 9 && rowKey[0] == tag ? BinaryPrimitives.ReadUInt64BigEndian(rowKey[1..]) : null;

    /// <summary>Writes what the deadline rows of a kind can be searched by.</summary>
    public static void WriteDeadline(ByteWriter writer, byte tag, ulong deadlineMillis)
    {
        writer.U8(tag);
        BinaryPrimitives.WriteUInt64BigEndian(writer.Take(8), deadlineMillis);
    }

    private static void WriteEscaped(ByteWriter writer, ReadOnlySpan<byte> key)
    {
        while (true)
        {
            int zero = key.IndexOf(EscapeByte);
            if (zero < 0) break;
            writer.Raw(key[..(zero + 1)]);
            writer.U8(EscapedZero);
            key = key[(zero + 1)..];
        }

        writer.Raw(key);
        writer.U8(EscapeByte);
        writer.U8(EndOfKey);
    }

    public static void WriteRevisionDescending(ByteWriter writer, ulong revision) => BinaryPrimitives.WriteUInt64BigEndian(writer.Take(RevisionBytes), ~revision);

    /// <summary>
    /// The revision of a version row whose key prefix is <paramref name="prefix"/>, or null when the row is another key's.
    /// </summary>
    public static ulong? RevisionOf(ReadOnlySpan<byte> rowKey, ReadOnlySpan<byte> prefix) =>
        rowKey.Length == prefix.Length + RevisionBytes && rowKey.StartsWith(prefix) ? ~BinaryPrimitives.ReadUInt64BigEndian(rowKey[prefix.Length..]) : null;

    /// <summary>The revision in a version row's key: of a run, its first.</summary>
    public static ulong RevisionOf(ReadOnlySpan<byte> rowKey) => ~BinaryPrimitives.ReadUInt64BigEndian(rowKey[^RevisionBytes..]);

    /// <summary>The prefix that a version row's key shares with all versions of its key.</summary>
    public static ReadOnlySpan<byte> PrefixOf(ReadOnlySpan<byte> rowKey) => rowKey[..^RevisionBytes];

    /// <summary>Undoes <see cref="WriteKeyPrefix"/> on a whole version row key.</summary>
    public static void WriteKeyOf(ByteWriter key, ReadOnlySpan<byte> rowKey)
    {
        ReadOnlySpan<byte> escaped = rowKey[1..^(RevisionBytes + 2)];
        while (true)
        {
            int zero = escaped.IndexOf(EscapeByte);
            if (zero < 0) break;
            key.Raw(escaped[..(zero + 1)]);
            escaped = escaped[(zero + 2)..];
        }

        key.Raw(escaped);
    }

    /// <summary>
    /// Undoes the escaping at the front of <paramref name="escaped"/>: the key, and how many bytes it took with its end. False: it is not
    /// escaped so.
    /// </summary>
    public static bool TryReadEscaped(ReadOnlySpan<byte> escaped, ByteWriter key, out int length)
    {
        for (length = 0; length + 1 < escaped.Length; length++)
        {
            if (escaped[length] == EscapeByte)
            {
                length++;
                if (escaped[length] == EndOfKey)
                {
                    length++;
                    return true;
                }

                if (escaped[length] != EscapedZero) return false;
                key.U8(EscapeByte);
                continue;
            }

            key.U8(escaped[length]);
        }

        return false;
    }

    public static void WriteVersionValue(ByteWriter writer, in KeyVersion version, ReadOnlySpan<byte> value)
    {
        WriteVersionHeader(writer, version, addedToKind: 0);
        writer.Raw(value);
    }

    public static void WriteRunValue(ByteWriter writer, in KeyVersion last, int valueBytes)
    {
        WriteVersionHeader(writer, last, RunKind);
        writer.U32((uint)valueBytes);
        writer.U64(last.Revision);
    }

    private static void WriteVersionHeader(ByteWriter writer, in KeyVersion version, byte addedToKind)
    {
        writer.U8((byte)((version.IsDelete ? DeleteKind : version.Lease != 0 ? LeasedKind : 0) + addedToKind));
        writer.U64(version.Created);
        writer.U64(version.Version);
        writer.U64(version.Lease != 0 ? (ulong)version.Lease : version.DeadlineMillis);
    }

    public static bool IsVersionValue(ReadOnlySpan<byte> value) => value switch
    {
        [<= LeasedKind, ..] => value.Length >= VersionHeaderBytes,
        [RunKind or RunKind + LeasedKind, ..] => value.Length == VersionHeaderBytes + 4 + RevisionBytes,
        _ => false,
    };

    public static bool IsDeleteValue(ReadOnlySpan<byte> versionValue) => versionValue[0] == DeleteKind;

    public static bool IsRunValue(ReadOnlySpan<byte> versionValue) => versionValue[0] >= RunKind;

    public static KeyVersion ReadVersion(ReadOnlySpan<byte> rowKey, ReadOnlySpan<byte> value) => ReadVersion(RevisionOf(rowKey), value);

    /// <summary>Of a run's row, the last version.</summary>
    /// <param name="revision">In the row's key.</param>
    public static KeyVersion ReadVersion(ulong revision, ReadOnlySpan<byte> value)
    {
        ulong created = BinaryPrimitives.ReadUInt64LittleEndian(value[1..]);
        ulong version = BinaryPrimitives.ReadUInt64LittleEndian(value[9..]);
        ulong end = BinaryPrimitives.ReadUInt64LittleEndian(value[17..]);
        bool isLeased = (value[0] & LeasedKind) != 0;
        KeyVersion read = new(revision, value[0] == DeleteKind, created, version, isLeased ? 0 : end, isLeased ? (long)end : 0);
        if (value[0] < RunKind) return read;
        return read with { Revision = BinaryPrimitives.ReadUInt64LittleEndian(value[^RevisionBytes..]), RunStart = revision };
    }

    /// <summary>Not of a run's row.</summary>
    public static ReadOnlySpan<byte> ValueOf(ReadOnlySpan<byte> versionValue) => versionValue[VersionHeaderBytes..];

    /// <summary>The length of the value, wherever it is.</summary>
    public static int ValueBytesOf(ReadOnlySpan<byte> versionValue) =>
        IsRunValue(versionValue) ? BinaryPrimitives.ReadInt32LittleEndian(ValueOf(versionValue)) : ValueOf(versionValue).Length;
}

/// <summary>One version of a key, without its value. A delete is a version too, so that revisions go on.</summary>
/// <param name="DeadlineMillis">The shard time at which it expires; 0 is never.</param>
/// <param name="Lease">The lease that it ends with; 0 is none. No version has a deadline as well.</param>
internal readonly record struct KeyVersion(ulong Revision, bool IsDelete, ulong Created, ulong Version, ulong DeadlineMillis, long Lease = 0)
{
    public bool HasValue => Revision != 0 && !IsDelete;

    /// <summary>The first revision of the run that it is in; 0 if in none. See <see cref="ValuePlacement"/>.</summary>
    public ulong RunStart { get; init; }

    public bool IsInRun => RunStart != 0;
}
