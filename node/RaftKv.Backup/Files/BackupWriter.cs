using System.Buffers;
using System.Buffers.Binary;
using System.IO.Compression;
using System.Text.Json;
using RaftKv.Contracts;
using RaftKv.Kv;
using RaftKv.MultiRaft.Wire;

namespace RaftKv.Backup;

/// <summary>Writes a base or a log, front to back. It holds one block of each kind. Not thread-safe. Hot path.</summary>
/// <param name="key">32 bytes; null: the file is not encrypted.</param>
/// <param name="blockBytes">A block ends with the record that reaches this.</param>
public sealed class BackupWriter(IBackupUpload output, byte[]? key, int blockBytes = Limits.Mebi) : IBackupSink
{
    /// <summary>
    /// Quality 1 compresses over a hundred megabytes a second, and the higher ones save little more on keys and values. A window of a whole
    /// block takes a fifth more time, and saves less than 1 %.
    /// </summary>
    private const int Quality = 1, WindowBits = 18;
    private readonly BlockSeal _seal = BlockSeal.Create(key);
    private readonly ByteWriter _keys = new(), _changes = new(), _notes = new();
    private readonly List<BlockRun> _runs = [];
    private readonly List<long> _changeBlocks = [], _noteBlocks = [];
    private TimeMark? _last;

    public long Keys { get; private set; }

    public long KeyBytes { get; private set; }

    public long Changes { get; private set; }

    public long ChangeBytes { get; private set; }

    /// <summary>Of the file so far.</summary>
    public long Length { get; private set; }

    public void BeginRun(HashRange hashes)
    {
        FlushKeys();
        _runs.Add(new BlockRun(hashes.Start, hashes.End, []));
    }

    public void OnKey(in KeyRecord key)
    {
        BackupRecords.Write(_keys, key);
        (Keys, KeyBytes) = (Keys + 1, KeyBytes + key.Key.Length + key.Value.Length);
        if (_keys.Length >= blockBytes) FlushKeys();
    }

    public void OnChange(in KeyRecord change)
    {
        BackupRecords.Write(_changes, change);
        (Changes, ChangeBytes) = (Changes + 1, ChangeBytes + change.Key.Length + change.Value.Length);
        if (_changes.Length >= blockBytes) Flush(_changes, BlockKind.Changes, _changeBlocks);
    }

    public void OnNote(BackupNote note)
    {
        BackupRecords.Write(_notes, note);
        if (note is BackupNote.Mark mark) _last = mark.Value;
        if (_notes.Length >= blockBytes) Flush(_notes, BlockKind.Notes, _noteBlocks);
    }

    /// <summary>Writes the rest and the index. The last note must be a mark.</summary>
    /// <param name="after">Where a log begins; null for a base.</param>
    public BackupIndex Finish(ulong cluster, ClusterPosition? after)
    {
        FlushKeys();
        Flush(_changes, BlockKind.Changes, _changeBlocks);
        Flush(_notes, BlockKind.Notes, _noteBlocks);
        BackupIndex index = new(
            cluster, after, _last!, Keys, KeyBytes, Changes, ChangeBytes, _runs.FindAll(static run => run.Blocks.Count > 0), _changeBlocks, _noteBlocks);
        Span<byte> trailer = stackalloc byte[BlockSeal.TrailerBytes];
        BinaryPrimitives.WriteInt64LittleEndian(trailer, WriteBlock(JsonSerializer.SerializeToUtf8Bytes(index, IndexJson.Default.BackupIndex), BlockKind.Index));
        Append(trailer);
        return index;
    }

    private void FlushKeys()
    {
        if (_keys.Length > 0) Flush(_keys, BlockKind.Keys, _runs[^1].Blocks);
    }

    private void Flush(ByteWriter records, BlockKind kind, List<long> offsets)
    {
        if (records.Length > 0) offsets.Add(WriteBlock(records.Written, kind));
        records.Clear();
    }

    /// <summary>Returns the block's offset.</summary>
    private long WriteBlock(ReadOnlySpan<byte> content, BlockKind kind)
    {
        int most = BrotliEncoder.GetMaxCompressedLength(content.Length);
        if (most >= BlockSeal.MaxBlockBytes) throw new BackupException($"a block of the backup has {content.Length} bytes, the limit is {BlockSeal.MaxBlockBytes}");
        if (Length == 0) Append(_seal.Header);
        byte[] block = ArrayPool<byte>.Shared.Rent(BlockSeal.HeadBytes + most + BlockSeal.TagBytes);
        if (!BrotliEncoder.TryCompress(content, block.AsSpan(BlockSeal.HeadBytes, most), out int length, Quality, WindowBits))
            throw new InvalidOperationException("Brotli has passed its own bound");
        Span<byte> whole = block.AsSpan(0, BlockSeal.HeadBytes + length + BlockSeal.TagBytes);
        long offset = Length;
        _seal.Seal(whole, kind, offset);
        Append(whole);
        ArrayPool<byte>.Shared.Return(block);
        return offset;
    }

    private void Append(ReadOnlySpan<byte> bytes)
    {
        output.Write(bytes);
        Length += bytes.Length;
    }
}
