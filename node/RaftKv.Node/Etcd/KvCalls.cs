using Google.Protobuf;
using Grpc.Core;
using RaftKv.Contracts;
using RaftKv.Contracts.Etcd;
using RaftKv.Kv;
using RaftKv.Node.Native;

namespace RaftKv.Node.Etcd;

/// <summary>
/// etcd's KV service. A call on one key is an ordinary read or write; the others are <see cref="EtcdTxn"/> or read piece by piece.
/// </summary>
internal sealed class KvCalls(EtcdDoor door)
{
    public async Task RangeStreamAsync(RangeRequest request, IServerStreamWriter<RangeStreamResponse> answers, EtcdCall call)
    {
        EtcdDoor.Check(request, EtcdTxn.RefusalOf(request));
        if (request.SortOrder == RangeRequest.Types.SortOrder.Descend || request.SortTarget != RangeRequest.Types.SortTarget.Key || EtcdRows.HasFilter(request))
            throw new RpcException(new Status(StatusCode.Unimplemented, "a stream of a range is in the order of the keys, without filters by revision"));
        if (EtcdRange.Of(request.Key, request.RangeEnd).IsOneKey || request.CountOnly)
        {
            await answers.WriteAsync(new RangeStreamResponse { RangeResponse = await RangeAsync(request, call) });
            return;
        }

        using RangeReader reader = new(door, request, call);
        long left = request.Limit > 0 ? request.Limit : long.MaxValue;
        do
        {
            call.ThrowIfStopping();
            List<KeyValue> rows = await reader.ReadAsync(left);
            left -= rows.Count;
            if (rows.Count > 0) await answers.WriteAsync(new RangeStreamResponse { RangeResponse = new RangeResponse { Kvs = { rows } } }, call.Gone);
            reader.GiveBack();
        }
        while (left > 0 && !reader.IsAtEnd);

        long sent = reader.Count;
        await reader.CountRestAsync();
        RangeResponse last = new() { Header = door.HeaderOf(reader.First!, reader.First!.Revision), Count = reader.Count, More = reader.Count > sent };
        await answers.WriteAsync(new RangeStreamResponse { RangeResponse = last }, call.Gone);
    }

    public async Task<RangeResponse> RangeAsync(RangeRequest request, EtcdCall call)
    {
        EtcdDoor.Check(request, EtcdTxn.RefusalOf(request));
        if (EtcdRange.Of(request.Key, request.RangeEnd).IsOneKey) return await GetAsync(request, call);

        long deadline = call.Deadline;
        while (true)
        {
            RangeReader reader = new(door, request, call);
            call.Keep(reader);
            try
            {
                return await ReadWholeAsync(request, reader);
            }
            catch (RpcException overtaken) when (request.Revision <= 0 && overtaken.StatusCode == StatusCode.OutOfRange)
            {
                // A compaction has passed the revision of the first piece. The client has named none, so a newer one will do.
                reader.GiveBack();
                if (BootClock.NowMicros >= deadline) throw new RpcException(EtcdError.Of(ErrorCode.Deadline, ""));
            }
        }
    }

    private async Task<RangeResponse> ReadWholeAsync(RangeRequest request, RangeReader reader)
    {
        long wanted = EtcdRows.WantedOf(request);
        List<KeyValue> rows = [];
        if (!request.CountOnly)
        {
            do rows.AddRange(await reader.ReadAsync(wanted == 0 ? long.MaxValue : wanted - rows.Count));
            while (!reader.IsAtEnd && (wanted == 0 || rows.Count < wanted));
        }

        await reader.CountRestAsync();
        RangeResponse answer = EtcdRows.Answer(request, rows, reader.Count);
        answer.Header = door.HeaderOf(reader.First!, reader.First!.Revision);
        return answer;
    }

    public async Task<PutResponse> PutAsync(PutRequest request, EtcdCall call)
    {
        EtcdDoor.Check(request, EtcdTxn.RefusalOf(request));
        door.CheckKey(request.Key);
        if (request.Lease != 0) throw new RpcException(EtcdError.Of(ErrorCode.LeaseNotFound, "")); // There are none yet.
        if (request.PrevKv || request.IgnoreValue || request.IgnoreLease)
            return (await RunAsync(new RequestOp { RequestPut = request }, call)).ResponsePut;
        KvResponse written = await door.AskAsync(new KvRequest(KvOperation.Put, request.Key.Memory, request.Value.Memory), KeyHash.Of(request.Key.Span), call);
        return new PutResponse { Header = door.HeaderOf(written, written.Revision) };
    }

    public async Task<DeleteRangeResponse> DeleteRangeAsync(DeleteRangeRequest request, EtcdCall call)
    {
        EtcdDoor.Check(request, EtcdTxn.RefusalOf(request));
        if (request.PrevKv || !request.RangeEnd.IsEmpty) return (await RunAsync(new RequestOp { RequestDeleteRange = request }, call)).ResponseDeleteRange;
        KvResponse deleted = await door.AskAsync(new KvRequest(KvOperation.Delete, request.Key.Memory), KeyHash.Of(request.Key.Span), call);
        return new DeleteRangeResponse { Header = door.HeaderOf(deleted, deleted.Revision), Deleted = deleted.Existed ? 1 : 0 };
    }

    public async Task<TxnResponse> TxnAsync(TxnRequest request, EtcdCall call)
    {
        EtcdDoor.Check(request, EtcdTxn.RefusalOf(request));
        foreach (ByteString key in EtcdTxn.KeysPut(request)) door.CheckKey(key);
        EtcdRange[] ranges = [.. EtcdTxn.Ranges(request)];
        bool isWrite = EtcdTxn.HasWrites(request);
        KvConsistency consistency = !isWrite && EtcdTxn.IsSerializable(request) ? KvConsistency.Stale : KvConsistency.Linearizable;
        KvRequest txn = new(isWrite ? KvOperation.EtcdTxn : KvOperation.EtcdRead, default, request.ToByteArray(), Consistency: consistency);
        KvResponse answer = await door.AskAsync(txn, door.HashOf(ranges), call, ranges: ranges);
        TxnResponse response = TxnResponse.Parser.ParseFrom(answer.Value.Span);
        response.Header = door.HeaderOf(answer, answer.Revision);
        return response;
    }

    /// <summary>Runs one operation as a transaction. Its header becomes that of the whole.</summary>
    private async Task<ResponseOp> RunAsync(RequestOp operation, EtcdCall call)
    {
        TxnResponse response = await TxnAsync(EtcdTxn.Of(operation), call);
        ResponseOp result = response.Responses[0];
        if (result.ResponsePut is { } put) put.Header = response.Header;
        if (result.ResponseDeleteRange is { } delete) delete.Header = response.Header;
        return result;
    }

    private async Task<RangeResponse> GetAsync(RangeRequest request, EtcdCall call)
    {
        KvRequest get = new(KvOperation.Get, request.Key.Memory, Revision: (ulong)Math.Max(0, request.Revision), Consistency: RangeReader.ConsistencyOf(request));
        KvResponse found = await door.AskAsync(get, KeyHash.Of(request.Key.Span), call);
        if (found.ShardRevision is not { } revision) throw new RpcException(EtcdError.Of(ErrorCode.UpgradeUnfinished, "the node that leads the shard still runs the first release"));
        List<KeyValue> rows = [];
        if (found.Existed && !request.CountOnly && EtcdRows.Passes(request, found.Created, found.Revision))
            rows.Add(EtcdRows.Row(request.Key, UnsafeByteOperations.UnsafeWrap(found.Value), found.Created, found.Revision, found.Version));

        RangeResponse answer = EtcdRows.Answer(request, rows, found.Existed ? 1 : 0);
        answer.Header = door.HeaderOf(found, revision);
        return answer;
    }
}
