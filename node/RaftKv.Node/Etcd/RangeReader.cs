using Google.Protobuf;
using Grpc.Core;
using RaftKv.Contracts;
using RaftKv.Contracts.Etcd;
using RaftKv.Kv;

namespace RaftKv.Node.Etcd;

/// <summary>
/// Reads a range of keys piece by piece, all at the revision of the first piece. So no piece keeps the shard busy for long.
/// </summary>
/// <remarks>The values of the pieces count until <see cref="GiveBack"/>, or until the reader is disposed of.</remarks>
internal sealed class RangeReader(EtcdDoor door, RangeRequest asked, EtcdCall call) : IDisposable
{
    /// <summary>An array of this many rows is below 85,000 bytes. Only a full collection would free a larger one.</summary>
    private const uint MaxChunkRows = 1_000;

    private const uint MaxChunkBytes = Limits.Mebi;

    private readonly ulong _hash = door.HashOf([EtcdRange.Of(asked.Key, asked.RangeEnd)]);
    private readonly EtcdRange _range = EtcdRange.Of(asked.Key, asked.RangeEnd);
    private ReadOnlyMemory<byte>? _next = asked.Key.Memory;
    private ulong _at = (ulong)Math.Max(0, asked.Revision);
    private readonly List<IDisposable> _held = [];

    /// <summary>The first answer: its header says what the store's revision was.</summary>
    public KvResponse? First { get; private set; }

    /// <summary>Of the keys read so far, whatever the filters say.</summary>
    public long Count { get; private set; }

    public bool IsAtEnd => _next is null;

    /// <summary>The next keys that pass the filters, in order.</summary>
    public async ValueTask<List<KeyValue>> ReadAsync(long wanted)
    {
        bool hasValues = EtcdRows.NeedsValues(asked);
        KvListChunk chunk = await AskAsync((uint)Math.Clamp(wanted, 1, MaxChunkRows), !hasValues, countOnly: false);
        List<KeyValue> rows = new(chunk.Rows.Length);
        foreach (KvRow row in chunk.Rows)
        {
            if (!EtcdRows.Passes(asked, row.Created, row.Revision)) continue;
            ReadOnlyMemory<byte> value = row.IsValueLeftOut && hasValues ? await ValueOfAsync(row.Key, chunk.Revision) : row.Value;
            rows.Add(EtcdRows.Row(UnsafeByteOperations.UnsafeWrap(row.Key), UnsafeByteOperations.UnsafeWrap(value), row.Created, row.Revision, row.Version));
        }

        return rows;
    }

    /// <summary>Counts the keys that are left.</summary>
    public async ValueTask CountRestAsync()
    {
        while (!IsAtEnd) await AskAsync(uint.MaxValue, keysOnly: true, countOnly: true);
    }

    /// <summary>Gives back the room of what was sent already.</summary>
    public void GiveBack()
    {
        foreach (IDisposable piece in _held) piece.Dispose();
        _held.Clear();
    }

    public void Dispose() => GiveBack();

    private async ValueTask<KvListChunk> AskAsync(uint maxRows, bool keysOnly, bool countOnly)
    {
        // A shard answers for those of the wanted hashes that it owns. Asked for one hash, it refuses after a split, and the call follows.
        HashRange hashes = _range.Hash is null ? HashRange.Full : new HashRange(_hash, unchecked(_hash + 1));
        KvListRequest list = new(hashes, _next!.Value, _range.End!.Value, _at, maxRows, MaxChunkBytes, keysOnly, countOnly);
        KvResponse answer = await door.AskAsync(new KvRequest(KvOperation.List, default, list.Encode(), Consistency: ConsistencyOf(asked)), _hash, call, _held);
        KvListChunk chunk = KvListChunk.Decode(answer.Value);
        if (chunk.Covered != hashes)
            throw new RpcException(EtcdError.Of(ErrorCode.SpansShards, "the cluster's only shard was split while the range was read"));
        First ??= answer with { Value = default };
        (_at, _next) = (chunk.Revision, chunk.Next);
        Count += (long)chunk.Count;
        return chunk;
    }

    private async ValueTask<ReadOnlyMemory<byte>> ValueOfAsync(ReadOnlyMemory<byte> key, ulong revision)
    {
        KvRequest get = new(KvOperation.Get, key, Revision: revision, Consistency: ConsistencyOf(asked));
        return (await door.AskAsync(get, KeyHash.Of(key.Span), call, _held)).Value;
    }

    internal static KvConsistency ConsistencyOf(RangeRequest asked) => asked.Serializable ? KvConsistency.Stale : KvConsistency.Linearizable;
}
