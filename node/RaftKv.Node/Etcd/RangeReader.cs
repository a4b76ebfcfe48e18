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
    /// <summary>With its last row a piece mostly fits an array of 512 KiB.</summary>
    private const uint MaxPieceBytes = 500 * Limits.Kibi;

    private readonly ulong _hash = door.HashOf([EtcdRange.Of(asked.Key, asked.RangeEnd)]);
    private readonly EtcdRange _range = EtcdRange.Of(asked.Key, asked.RangeEnd);
    private readonly List<IDisposable> _held = [];
    private readonly List<ReadOnlyMemory<byte>> _rented = [];

    /// <summary>How many keys decide the answer; 0: all.</summary>
    private readonly long _wanted = EtcdRows.IsPlain(asked) ? Math.Max(0, asked.Limit) : EtcdRows.WantedOf(asked);
    private ReadOnlyMemory<byte>? _next = asked.Key.Memory;
    private ulong _at = (ulong)Math.Max(0, asked.Revision);
    private long _count;
    private bool _isAdmitted;

    /// <summary>The first answer: its header says what the store's revision was.</summary>
    public KvResponse? First { get; private set; }

    public bool WantsMore => _next is not null && !asked.CountOnly && (_wanted == 0 || _count < _wanted);

    /// <summary>The next keys in order, whatever the filters say.</summary>
    public ValueTask<EtcdPiece> ReadAsync() => AskAsync(_wanted == 0 ? uint.MaxValue : uint.CreateSaturating(_wanted - _count), countOnly: false);

    /// <summary>Another reader that goes on from here, at the same revision. It holds its own pieces.</summary>
    /// <param name="isAdmitted">See <see cref="Http.DoorCall.IsAdmitted"/>.</param>
    public RangeReader Fork(bool isAdmitted) =>
        new(door, asked, call) { First = First, _next = _next, _at = _at, _count = _count, _isAdmitted = isAdmitted };

    /// <summary>Counts the keys that are left. The answer has everything but keys.</summary>
    public async ValueTask<RangeResponse> FinishAsync()
    {
        long read = _count;
        while (_next is not null) await AskAsync(uint.MaxValue, countOnly: true);
        return new RangeResponse { Header = door.HeaderOf(First!, First!.Revision), Count = _count, More = !asked.CountOnly && _count > read };
    }

    /// <summary>Gives back the room and the bytes of the pieces so far. They must not be read afterwards.</summary>
    public void GiveBack()
    {
        foreach (IDisposable piece in _held) piece.Dispose();
        _held.Clear();
        _rented.ForEach(EtcdPiece.Return);
        _rented.Clear();
    }

    public void Dispose() => GiveBack();

    internal static KvConsistency ConsistencyOf(RangeRequest asked) => asked.Serializable ? KvConsistency.Stale : KvConsistency.Linearizable;

    private async ValueTask<EtcdPiece> AskAsync(uint maxRows, bool countOnly)
    {
        // A shard answers for those of the wanted hashes that it owns. Asked for one hash, it refuses after a split, and the call follows.
        KvListRequest list = new(_range.Hashes, _next!.Value, _range.End!.Value, _at, maxRows, MaxPieceBytes, !EtcdRows.NeedsValues(asked), countOnly);
        KvResponse answer = await AskAsync(new KvRequest(KvOperation.EtcdList, default, list.Encode(), Consistency: ConsistencyOf(asked)));
        if (answer.Node == door.NodeName) _rented.Add(answer.Value);
        EtcdPiece piece = EtcdPiece.Decode(answer.Value);
        if (piece.Chunk.Covered != list.Range)
            throw new RpcException(EtcdError.Of(ErrorCode.SpansShards, "the cluster's only shard was split while the range was read"));
        First ??= answer with { Value = default };
        (_at, _next) = (piece.Chunk.Revision, piece.Chunk.Next);
        if (_next is { } next) _next = next.ToArray();
        _count += (long)piece.Chunk.Count;
        return piece;
    }

    /// <summary>Once the revision is fixed, any replica that has it may answer. Only if the nearest lacks it is a majority asked again.</summary>
    private async ValueTask<KvResponse> AskAsync(KvRequest list)
    {
        try
        {
            KvRequest nearest = First is null ? list : list with { Consistency = KvConsistency.Stale };
            return await door.AskAsync(nearest, _hash, call, _held, isAdmitted: _isAdmitted);
        }
        catch (RpcException behind) when (First is not null && behind.StatusCode == StatusCode.OutOfRange)
        {
            return await door.AskAsync(list, _hash, call, _held, isAdmitted: _isAdmitted);
        }
    }
}
