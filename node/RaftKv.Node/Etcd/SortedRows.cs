using Grpc.Core;
using RaftKv.Contracts;
using RaftKv.Contracts.Etcd;
using RaftKv.Kv;
using RaftKv.Node.Calls;

namespace RaftKv.Node.Etcd;

/// <summary>The rows of a Range that sorts or filters. They must all be in memory, but for those that its limit rules out.</summary>
internal sealed class SortedRows(RangeRequest request, AnswerMemory memory)
{
    /// <summary>The objects of a parsed row.</summary>
    private const int RowOverheadBytes = 160;

    /// <summary>The rows leave this much of the largest reservation for the piece that is being read.</summary>
    private const int PieceBytes = 4 * Limits.Mebi;

    private List<KeyValue> _rows = [];
    private long _bytes;

    /// <summary>The next rows in the order of their keys.</summary>
    public void Add(IList<KeyValue> rows)
    {
        long before = _bytes;
        foreach (KeyValue row in rows.Where(row => EtcdRows.Passes(request, (ulong)row.CreateRevision, (ulong)row.ModRevision)))
        {
            _rows.Add(row);
            _bytes += SizeOf(row);
        }

        if (request.Limit > 0 && _rows.Count / 2 > request.Limit) KeepFirst(request.Limit + 1);
        RangeCall.CheckSize(_bytes - (long)_rows.Count * RowOverheadBytes);
        CheckLimit();
        memory.Use(memory.UsedBytes + _bytes - before);
    }

    /// <summary>Call this after the last piece. The rows are sent one by one, so only the largest needs room for its copies.</summary>
    public void ReserveEncoding(int copies)
    {
        if (_rows.Count > 0) memory.Use(_bytes + (_rows.Max(SizeOf) * copies));
        memory.Trim();
    }

    /// <param name="count">Of all keys in the range.</param>
    public RangeResponse Answer(long count) => EtcdRows.Answer(request, _rows, count);

    private static long SizeOf(KeyValue row) => row.CalculateSize() + RowOverheadBytes;

    private void CheckLimit()
    {
        long limit = memory.MaxBytes - PieceBytes;
        if (_bytes <= limit) return;
        string detail = $"a range that sorts or filters may keep {limit} bytes in this node's memory. Counting stopped at {_bytes} bytes, "
            + "so this one may be far larger. Give it a limit, or drop the sort and the filters";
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
