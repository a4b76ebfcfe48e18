using System.Collections.Immutable;
using Google.Protobuf;
using RaftKv.Contracts;
using RaftKv.Contracts.Etcd;

namespace RaftKv.Kv;

/// <summary>Reads what transactions over shards find, at one revision: those that only read, and the answers of those that have written.</summary>
/// <param name="request">The client's, encoded.</param>
internal sealed class TxnReader(PlanCalls calls, ReadOnlyMemory<byte> request)
{
    /// <summary>Some shard's answer, for its term.</summary>
    private KvResponse _place = new() { Node = calls.Host.Router.NodeName };

    /// <summary>The transaction with the values of other shards left out.</summary>
    public static byte[] PartOf(KvTxn txn, HashRange owned)
    {
        return new KvTxn([.. txn.Compare.Select(one => IsHere(one.Key) ? one : one with { Value = default })], Project(txn.Then), Project(txn.Else)).Encode();

        bool IsHere(ReadOnlyMemory<byte> key) => owned.Contains(KeyHash.Of(key.Span));

        ImmutableArray<KvRequest> Project(ImmutableArray<KvRequest> branch) => [.. branch.Select(one => IsHere(one.Key) ? one : one with { Value = default })];
    }

    /// <summary>Throws if a range of it names a revision at which shards have counted by themselves.</summary>
    public void ExpectShared(TxnRequest txn)
    {
        foreach (RequestOp operation in EtcdTxn.Operations(txn))
            if (operation.RequestRange is { Revision: > 0 and var revision } && (ulong)revision < calls.Watermarks.Since) calls.ExpectShared((ulong)revision, calls.Watermarks.Newest);
    }

    public async Pending<KvResponse> ReadAsync(TxnRequest txn)
    {
        ulong at = await calls.NewestRevisionAsync();
        ExpectShared(txn);
        IEnumerable<EtcdRange> compared = EtcdTxn.Compares(txn).Select(static compare => EtcdRange.Of(compare.Key, compare.RangeEnd));
        KvResponse[] votes = await EvaluateAsync(compared, owned => new(KvOperation.EtcdTxn, default, EtcdParts.PartOf(txn, owned)), path: null, at);
        Tally tally = new(txn, Array.ConvertAll(votes, static vote => Vote.Decode(vote.Value)));
        if (votes.Length > 0 && tally.RefusalOf(calls.Host.Limits, long.MaxValue) is { } refusal) return Refused(refusal, at);
        return await AnswerAsync(txn, tally.Path, at);
    }

    public async Pending<KvResponse> ReadAsync(KvTxn txn)
    {
        ulong at = await calls.NewestRevisionAsync();
        KvResponse[] votes = await EvaluateAsync(Footprint.Of(txn).Ranges(), owned => new(KvOperation.Txn, default, PartOf(txn, owned)), path: null, at);
        Tally tally = new(txn, Array.ConvertAll(votes, static vote => Vote.Decode(vote.Value)));
        if (tally.RefusalOf(calls.Host.Limits, long.MaxValue) is { } refusal) return Refused(refusal, at);
        KvResponse answer = await WithValuesAsync(txn, Describe(new KvTxnApplied(null, tally.Path[0], at, tally.ItemsAt(at), _place.Epoch)), at);
        return answer.Items.FirstOrDefault(static item => item.Error is not null) ?? answer;
    }

    /// <summary>What the operations on a path find, if they run on the state at <paramref name="before"/>.</summary>
    public async Pending<KvResponse> AnswerAsync(TxnRequest txn, List<bool> path, ulong before)
    {
        RequestOp[] operations = [.. EtcdParts.OperationsOn(txn, path).Where(static one => one.RequestPut is not { PrevKv: false })];
        if (operations.Length > 0) await calls.NewestRevisionAsync(before);
        KvResponse[] parts = await EvaluateAsync(
            operations.Select(EtcdParts.KeysOf), owned => new(KvOperation.EtcdTxn, default, EtcdParts.PartOf(txn, owned)), path, before);
        return _place with { Items = [.. parts], Merge = Merge };

        KvResponse Merge()
        {
            var (response, revision) = EtcdParts.Merge(txn, path, parts.Select(static part => TxnResponse.Parser.ParseFrom(part.Value.Span)), before);
            return ShardRefusal.OfAnswer(BytesOf(response), calls.Host.Limits) is { } tooLarge
                ? Refused(tooLarge, before)
                : _place with { Revision = revision, Value = response.ToByteArray() };
        }
    }

    /// <summary>Fetches the values that the gets of a transaction have found in other shards. One that is not kept any more stays an error.</summary>
    /// <param name="before">The newest revision that the transaction has read.</param>
    public async Pending<KvResponse> WithValuesAsync(KvTxn txn, KvResponse answer, ulong before)
    {
        if (answer.Items.All(static item => item.Error is null)) return answer;
        await calls.NewestRevisionAsync(answer.Revision);
        ImmutableArray<KvRequest> operations = answer.Succeeded ? txn.Then : txn.Else;
        Pending<KvResponse>[] items = [.. answer.Items.Select((item, i) => WithValueAsync(item, operations[i].Key, Math.Max(before, item.Revision)))];
        KvResponse[] filled = new KvResponse[items.Length];
        for (int i = 0; i < items.Length; i++) filled[i] = await items[i];
        return answer with { Items = [.. filled] };
    }

    private static long BytesOf(TxnResponse response) => response.Responses.Sum(static one => one.ResponseTxn is { } nested
        ? BytesOf(nested)
        : (one.ResponseRange?.Kvs ?? one.ResponseDeleteRange?.PrevKvs ?? []).Append(one.ResponsePut?.PrevKv).Sum(static row => (long)(row?.Key.Length + row?.Value.Length ?? 0)));

    /// <summary>History may have passed the transaction, while the key has kept its value.</summary>
    private async Pending<KvResponse> WithValueAsync(KvResponse item, ReadOnlyMemory<byte> key, ulong at)
    {
        if (item.Error is null) return item;
        KvResponse found = await calls.Send(new KvRequest(KvOperation.Get, key, Revision: at, Consistency: KvConsistency.Stale), KeyHash.Of(key.Span));
        if (found.Error == ErrorCode.RevisionCompacted) found = await calls.Send(new KvRequest(KvOperation.Get, key), KeyHash.Of(key.Span));
        if (found.Error is not null) throw new PlanFailedException(found);
        return found.Revision == item.Revision ? item with { Error = null, Detail = "", Value = found.Value } : item;
    }

    private async Pending<KvResponse[]> EvaluateAsync(IEnumerable<EtcdRange> keys, Func<HashRange, KvRequest> partOf, List<bool>? path, ulong at)
    {
        while (true)
        {
            if (await calls.AskAsync(EtcdParts.ShardsOf(keys, calls.Map).Select(shard => (RequestOf(shard), shard)), at) is not { } answers) continue;
            if (answers.Length > 0) _place = _place with { Term = answers[0].Term, Group = answers[0].Group, Epoch = answers[0].Epoch };
            return answers;
        }

        KvRequest RequestOf(ShardDescription shard) => new TxnPart(default, shard.Epoch.Version, partOf(shard.Range).Encode()) { Path = path }.As(KvOperation.Evaluate);
    }

    private KvResponse Refused(ShardRefusal refusal, ulong revision) => Describe(new EtcdApplied(refusal.Error, revision, _place.Epoch, null, refusal.Exceeded));

    private KvResponse Describe(object result) => new ShardAnswers(calls.Host.Router, request, _place.Group, _place.Term).Describe(default, result);
}
