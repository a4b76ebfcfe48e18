using Google.Protobuf;
using Grpc.Core;
using RaftKv.Contracts.Etcd;
using RaftKv.Kv;
using RaftKv.Node.Http;
using RaftKv.Node.Sockets;

namespace RaftKv.Node.Etcd;

/// <summary>One attempt to answer a Range over several keys. The answer may be as large as a message of gRPC, as in etcd.</summary>
/// <remarks>
/// A message begins with its length, so all rows are read before the first is sent. They are kept while the node's answers take less than a
/// fifth of their limit, because a slow client that holds a quarter is ended. The others are only measured, and are read again at the same
/// revision while the client takes them.
/// </remarks>
internal sealed class RangeCall(EtcdDoor door, RangeRequest request, EtcdAnswers answers, EtcdCall call) : IDisposable
{
    /// <summary>A little is left for the header of the answer.</summary>
    private const long MaxRowBytes = int.MaxValue - 1024;

    private readonly RangeReader _reader = new(door, request, call);
    private readonly List<ReadOnlyMemory<byte>> _kept = [];
    private long _bytes;

    public Task AnswerAsync() => EtcdRows.IsPlain(request) ? AnswerPlainAsync() : AnswerSortedAsync();

    public void Dispose() => _reader.Dispose();

    /// <summary>With the words of gRPC, which refuses such an answer in etcd.</summary>
    public static void CheckSize(long rowBytes)
    {
        if (rowBytes <= MaxRowBytes) return;
        string detail = $"grpc: trying to send message larger than max ({rowBytes} vs. {MaxRowBytes})";
        throw new RpcException(new Status(StatusCode.ResourceExhausted, detail));
    }

    /// <summary>The rows stay as the shard has encoded them.</summary>
    private async Task AnswerPlainAsync()
    {
        ClientBudget budget = call.Http.AnswerShare().Budget;
        while (_reader.WantsMore && (_kept.Count == 0 || budget.Used < budget.Limit / 5))
        {
            _kept.Add((await _reader.ReadAsync()).Rows);
            _bytes += _kept[^1].Length;
        }

        using RangeReader measuring = _reader.Fork(isAdmitted: false);
        for (; measuring.WantsMore; measuring.GiveBack()) CheckSize(_bytes += (await measuring.ReadAsync()).Rows.Length);
        RangeResponse rest = await measuring.FinishAsync();
        measuring.GiveBack();
        if (_bytes == 0 || (!_reader.WantsMore && _bytes <= ClientFlow.PieceBytes)) await answers.WriteWholeAsync(rest, _kept, call.Gone);
        else await answers.WriteRowsAsync(rest, _bytes, PiecesAsync(), call.Gone);
    }

    private async IAsyncEnumerable<ReadOnlyMemory<byte>> PiecesAsync()
    {
        foreach (ReadOnlyMemory<byte> rows in _kept) yield return rows;
        _kept.Clear();
        _reader.GiveBack();
        using RangeReader again = _reader.Fork(isAdmitted: true);
        for (; again.WantsMore; again.GiveBack()) yield return (await again.ReadAsync()).Rows;
    }

    private async Task AnswerSortedAsync()
    {
        using SortedRows rows = new(request, call.Http.AnswerShare());
        for (; _reader.WantsMore; _reader.GiveBack()) rows.Add((await _reader.ReadAsync()).ParseRows());
        RangeResponse counted = await _reader.FinishAsync();
        RangeResponse answer = rows.Answer(counted.Count);
        answer.Header = counted.Header;
        long bytes = answer.Kvs.Sum(SizeOf);
        if (bytes <= ClientFlow.PieceBytes)
        {
            await answers.WriteWholeAsync(answer, [], call.Gone);
            return;
        }

        CheckSize(bytes);
        RangeResponse rest = new() { Header = answer.Header, Count = answer.Count, More = answer.More };
        IEnumerable<ReadOnlyMemory<byte>> encoded = answer.Kvs.Select(Encode);
        await answers.WriteRowsAsync(rest, bytes, encoded.ToAsyncEnumerable(), call.Gone);

        static long SizeOf(KeyValue row) => 1 + CodedOutputStream.ComputeMessageSize(row);

        static ReadOnlyMemory<byte> Encode(KeyValue row) => new RangeResponse { Kvs = { row } }.ToByteArray();
    }
}
