using Google.Protobuf;
using RaftKv.Contracts;
using RaftKv.Contracts.Etcd;

namespace RaftKv.Kv;

/// <summary>Divides a transaction of etcd's API among shards, and puts their answers together.</summary>
internal static class EtcdParts
{
    /// <summary>What must be locked. A range over all shards that is read as it is now is read afterwards, at the revision before.</summary>
    public static IEnumerable<EtcdRange> Locked(TxnRequest txn) => EtcdTxn.Compares(txn)
        .Select(static compare => EtcdRange.Of(compare.Key, compare.RangeEnd))
        .Concat(EtcdTxn.Operations(txn).Where(static one => one.RequestRange is not { Revision: <= 0 } || KeysOf(one).Hash is not null).Select(KeysOf));

    public static EtcdRange KeysOf(RequestOp operation) => EtcdTxn.UseOf(operation).Keys;

    /// <summary>The shards in which some of these keys may be, in the order of the ranges.</summary>
    public static ShardDescription[] ShardsOf(IEnumerable<EtcdRange> ranges, ShardMap map)
    {
        ulong?[] hashes = [.. ranges.Select(static range => range.Hash)];
        IEnumerable<ShardDescription> named = hashes.OfType<ulong>().Select(map.ByHash);
        return [.. (hashes.Contains(null) ? named.Concat(map.Shards) : named).DistinctBy(static shard => shard.Id)];
    }

    /// <summary>The transaction with what concerns other shards left empty.</summary>
    public static byte[] PartOf(TxnRequest txn, HashRange owned) => Project(txn, owned).ToByteArray();

    public static IEnumerable<RequestOp> OperationsOn(TxnRequest txn, List<bool> path)
    {
        int step = 0;
        return EtcdTxn.Follow(txn, _ => path[step++]).ToArray();
    }

    /// <summary>The answer of the whole, and its revision.</summary>
    /// <param name="parts">The answers of all shards that an operation on the path concerns, but for puts that return nothing.</param>
    /// <param name="before">The revision that the transaction has read. It writes at the next one.</param>
    public static (TxnResponse Response, ulong Revision) Merge(TxnRequest txn, List<bool> path, IEnumerable<TxnResponse> parts, ulong before)
    {
        (int step, ulong now) = (0, before);
        return (MergeTxn(txn, [.. parts]), now);

        TxnResponse MergeTxn(TxnRequest one, TxnResponse[] answers)
        {
            TxnResponse merged = new() { Succeeded = path[step++], Header = new ResponseHeader() };
            foreach (var (i, operation) in (merged.Succeeded ? one.Success : one.Failure).Index())
            {
                ResponseOp[] found = [.. answers.Select(answer => answer.Responses[i]).Where(static op => op.ResponseCase != ResponseOp.ResponseOneofCase.None)];
                merged.Responses.Add(operation switch
                {
                    { RequestTxn: { } nested } => new() { ResponseTxn = MergeTxn(nested, [.. found.Select(static op => op.ResponseTxn)]) },
                    { RequestRange: { } range } => new() { ResponseRange = MergeRange(range, [.. found.Select(static op => op.ResponseRange)], now) },
                    { RequestPut: not null } => new() { ResponsePut = new() { Header = HeaderOf(now = before + 1), PrevKv = found.FirstOrDefault()?.ResponsePut.PrevKv } },
                    _ => new ResponseOp { ResponseDeleteRange = MergeDelete([.. found.Select(static op => op.ResponseDeleteRange)]) },
                });
            }

            return merged;
        }

        DeleteRangeResponse MergeDelete(DeleteRangeResponse[] found)
        {
            long deleted = found.Sum(static part => part.Deleted);
            if (deleted > 0) now = before + 1;
            return new() { Header = HeaderOf(now), Deleted = deleted, PrevKvs = { InOrder(found.SelectMany(static part => part.PrevKvs)) } };
        }
    }

    private static ResponseHeader HeaderOf(ulong revision) => new() { Revision = (long)revision };

    private static IEnumerable<KeyValue> InOrder(IEnumerable<KeyValue> rows) => rows.OrderBy(static row => row.Key.Memory, ByteArrayComparer.InOrder);

    private static RangeResponse MergeRange(RangeRequest asked, RangeResponse[] found, ulong now)
    {
        IEnumerable<KeyValue> rows = InOrder(found.SelectMany(static part => part.Kvs));
        if (EtcdRows.WantedOf(asked) is > 0 and var wanted) rows = rows.Take(int.CreateSaturating(wanted));
        RangeResponse merged = EtcdRows.Answer(asked, [.. rows], found.Sum(static part => part.Count));
        merged.Header = HeaderOf(now);
        return merged;
    }

    private static TxnRequest Project(TxnRequest txn, HashRange owned)
    {
        return new TxnRequest
        {
            Compare = { txn.Compare.Select(compare => IsHere(EtcdRange.Of(compare.Key, compare.RangeEnd)) ? compare : new Compare()) },
            Success = { txn.Success.Select(OperationOf) },
            Failure = { txn.Failure.Select(OperationOf) },
        };

        bool IsHere(EtcdRange keys) => keys.Hash is not { } hash || owned.Contains(hash);

        RequestOp OperationOf(RequestOp operation) => operation switch
        {
            { RequestTxn: { } nested } => new() { RequestTxn = Project(nested, owned) },
            _ when !IsHere(KeysOf(operation)) => new(),
            { RequestRange: { } range } => new() { RequestRange = ShareOf(range) },
            _ => operation,
        };
    }

    /// <summary>A shard sends the rows that could decide the answer: one more than the limit, with the values that the sort needs.</summary>
    private static RangeRequest ShareOf(RangeRequest asked) => new(asked)
    {
        Limit = asked.Limit is > 0 and < long.MaxValue ? asked.Limit + 1 : 0,
        KeysOnly = !EtcdRows.NeedsValues(asked),
        SortTarget = EtcdRows.NeedsAll(asked) ? asked.SortTarget : RangeRequest.Types.SortTarget.Key,
    };
}
