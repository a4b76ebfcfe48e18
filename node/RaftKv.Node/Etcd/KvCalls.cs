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
    public async Task RangeStreamAsync(RangeRequest request, EtcdAnswers answers, EtcdCall call)
    {
        EtcdDoor.Check(request, EtcdTxn.RefusalOf(request));
        if (!EtcdRows.IsPlain(request))
            throw new RpcException(new Status(StatusCode.Unimplemented, "a stream of a range is in the order of the keys, without filters by revision"));
        RangeResponse last = request.RangeEnd.IsEmpty ? await GetAsync(request, call) : await StreamRowsAsync(request, answers, call);
        await answers.WriteWholeAsync(new RangeStreamResponse { RangeResponse = last }, [], call.Gone);
    }

    public async Task RangeAsync(RangeRequest request, EtcdAnswers answers, EtcdCall call)
    {
        EtcdDoor.Check(request, EtcdTxn.RefusalOf(request));
        if (request.RangeEnd.IsEmpty)
        {
            await answers.WriteWholeAsync(await GetAsync(request, call), [], call.Gone);
            return;
        }

        long deadline = call.Deadline;
        while (true)
        {
            RangeReader reader = new(door, request, call);
            call.Keep(reader);
            try
            {
                List<ReadOnlyMemory<byte>> rows = [];
                RangeResponse answer = EtcdRows.IsPlain(request) ? await ReadPlainAsync(reader, rows) : await ReadSortedAsync(request, reader);
                await answers.WriteWholeAsync(answer, rows, call.Gone);
                return;
            }
            catch (RpcException overtaken) when (request.Revision <= 0 && overtaken.StatusCode == StatusCode.OutOfRange)
            {
                // A compaction has passed the revision of the first piece. The client has named none, so a newer one will do.
                reader.GiveBack();
                if (BootClock.NowMicros >= deadline) throw new RpcException(EtcdError.Of(ErrorCode.Deadline, ""));
            }
        }
    }

    private async Task<RangeResponse> StreamRowsAsync(RangeRequest request, EtcdAnswers answers, EtcdCall call)
    {
        using RangeReader reader = new(door, request, call);
        for (; reader.WantsMore; reader.GiveBack())
        {
            call.ThrowIfStopping();
            if ((await reader.ReadAsync()).Rows is not { IsEmpty: false } rows) continue;
            byte[] head = EtcdWire.HeadOf(RangeStreamResponse.RangeResponseFieldNumber, rows.Length);
            await answers.WriteWholeAsync(new RangeStreamResponse(), [head, rows], call.Gone);
            await answers.FlushAsync(call.Gone);
        }

        return await reader.FinishAsync();
    }

    /// <summary>The rows stay as the shard has encoded them.</summary>
    private static async Task<RangeResponse> ReadPlainAsync(RangeReader reader, List<ReadOnlyMemory<byte>> rows)
    {
        while (reader.WantsMore) rows.Add((await reader.ReadAsync()).Rows);
        return await reader.FinishAsync();
    }

    private static async Task<RangeResponse> ReadSortedAsync(RangeRequest request, RangeReader reader)
    {
        List<KeyValue> rows = [];
        while (reader.WantsMore)
            rows.AddRange((await reader.ReadAsync()).ParseRows().Where(row => EtcdRows.Passes(request, (ulong)row.CreateRevision, (ulong)row.ModRevision)));
        RangeResponse counted = await reader.FinishAsync();
        RangeResponse answer = EtcdRows.Answer(request, rows, counted.Count);
        answer.Header = counted.Header;
        return answer;
    }

    public async Task<PutResponse> PutAsync(PutRequest request, EtcdCall call)
    {
        EtcdDoor.Check(request, EtcdTxn.RefusalOf(request));
        door.CheckKey(request.Key);
        if (request is { IgnoreValue: true, Lease: not 0 }) return await AttachAsync(request, call);
        if (request.PrevKv || request.IgnoreValue || request.IgnoreLease)
            return (await RunAsync(new RequestOp { RequestPut = request }, call)).ResponsePut;
        KvRequest put = new(KvOperation.Put, request.Key.Memory, request.Value.Memory) { Lease = request.Lease };
        KvResponse written = await door.AskAsync(put, KeyHash.Of(request.Key.Span), call);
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

    /// <summary>If both the key and the lease are missing, etcd names the key in a transaction, but the lease for a single put.</summary>
    private async Task<PutResponse> AttachAsync(PutRequest request, EtcdCall call)
    {
        try
        {
            return (await RunAsync(new RequestOp { RequestPut = request }, call)).ResponsePut;
        }
        catch (RpcException refusal) when (refusal.Status.Equals(EtcdError.Of(ErrorCode.KeyNotFound, "")))
        {
            LeaseName lease = LeaseName.Of(request.Lease, KeyHash.Of(request.Key.Span));
            await door.AskAsync(new LeaseRequest([lease]).As(KvOperation.ReadLease), lease.Home, call);
            throw;
        }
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
            rows.Add(EtcdRows.Row(request.Key, UnsafeByteOperations.UnsafeWrap(found.Value), found.Created, found.Revision, found.Version, found.Lease));

        RangeResponse answer = EtcdRows.Answer(request, rows, found.Existed ? 1 : 0);
        answer.Header = door.HeaderOf(found, revision);
        return answer;
    }
}
