using Grpc.Core;
using RaftKv.Contracts.Etcd;
using RaftKv.Kv;
using RaftKv.Node.Sockets;

namespace RaftKv.Node.Etcd;

/// <summary>The rows of a Range that sorts or filters. They must all be in memory, but for those that its limit rules out.</summary>
/// <remarks>
/// They count in the connection's share, and further pieces are refused when that is used up. But one range at a time may grow to the size
/// of a message, or to a quarter of the heap. Only a third of the node's limit counts for it then, so that other reads go on.
/// </remarks>
internal sealed class SortedRows(RangeRequest request, BudgetShare share) : IDisposable
{
    /// <summary>The objects of a parsed row.</summary>
    private const int RowOverheadBytes = 160;

    /// <summary>The range that may exceed its share. A process is one node.</summary>
    private static SortedRows? s_oversized;

    private List<KeyValue> _rows = [];
    private long _bytes;
    private long _taken;

    /// <summary>The next rows in the order of their keys.</summary>
    public void Add(IList<KeyValue> rows)
    {
        foreach (KeyValue row in rows.Where(row => EtcdRows.Passes(request, (ulong)row.CreateRevision, (ulong)row.ModRevision)))
        {
            _rows.Add(row);
            _bytes += SizeOf(row);
        }

        if (request.Limit > 0 && _rows.Count / 2 > request.Limit) KeepFirst(request.Limit + 1);
        RangeCall.CheckSize(_bytes - (long)_rows.Count * RowOverheadBytes);
        long most = share.Budget.Limit / 3;
        if (_bytes > most)
        {
            CheckHeap();
            Interlocked.CompareExchange(ref s_oversized, this, null);
        }

        long counted = s_oversized == this ? Math.Min(_bytes, most) : _bytes;
        share.Take(counted - _taken);
        _taken = counted;
    }

    /// <param name="count">Of all keys in the range.</param>
    public RangeResponse Answer(long count) => EtcdRows.Answer(request, _rows, count);

    public void Dispose()
    {
        share.GiveBack(_taken);
        Interlocked.CompareExchange(ref s_oversized, null, this);
    }

    private static long SizeOf(KeyValue row) => row.CalculateSize() + RowOverheadBytes;

    private void CheckHeap()
    {
        long limit = GC.GetGCMemoryInfo().TotalAvailableMemoryBytes / 4;
        if (_bytes <= limit) return;
        string detail = $"a range that sorts or filters may keep {limit} bytes in this node's memory, and this one keeps {_bytes} or more: give it a limit";
        throw new RpcException(new Status(StatusCode.ResourceExhausted, detail));
    }

    /// <summary>The rows that remain stay in the order of their keys, which decides between equal ones.</summary>
    private void KeepFirst(long count)
    {
        RangeRequest order = new() { SortOrder = request.SortOrder, SortTarget = request.SortTarget, Limit = count };
        HashSet<KeyValue> first = new(EtcdRows.Answer(order, _rows, 0).Kvs, ReferenceEqualityComparer.Instance);
        _rows = _rows.FindAll(first.Contains);
        _bytes = _rows.Sum(SizeOf);
    }
}
