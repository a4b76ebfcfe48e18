using RaftKv.Contracts;
using RaftKv.Contracts.Etcd;
using RaftKv.Kv;
using RaftKv.Node.Calls;
using RaftKv.Node.Sockets;

namespace RaftKv.Node.Services;

/// <summary>Reads keys in order: a list of the HTTP API over all shards, or a range of etcd's API in one.</summary>
internal sealed class Lists(RequestDispatcher dispatcher, Access access, ShardResolver shards)
{
    private int _working;

    /// <summary>Throws <see cref="ApiException"/>.</summary>
    public RangeReader Open(in Caller caller, RangeRequest range)
    {
        access.Check(caller, AccessAction.Use, Footprint.Of(EtcdRange.Of(range.Key, range.RangeEnd), KeyUse.Read));
        return new RangeReader(dispatcher, shards, range, caller);
    }

    /// <summary>Throws <see cref="ApiException"/>.</summary>
    /// <param name="isPage">The timeout holds for all of it. Otherwise it holds for each question to the shards.</param>
    public ListReader Open(in Caller caller, KvListQuery query, bool isPage)
    {
        access.Check(caller, AccessAction.Use, Footprint.Of(new EtcdRange(query.Start, query.End), KeyUse.Read));
        (ClientBudget answers, int most) = (caller.Memory!.Share.Budget, dispatcher.Limits.MaxListsAtOnce);
        if (answers.Used is var used && used >= answers.Limit)
            throw new ApiException(ErrorCode.Overloaded, $"{used} bytes of answers wait for clients, the limit is {answers.Limit}", answers.Limit, used);
        if (CountWorking(1) is var lists && lists <= most)
            return new(dispatcher, new(query, shards.Map, ListReader.MaxWaitingBytes, isPage), isPage ? caller : caller.WithoutExpiry, CountWorking);
        CountWorking(-1);
        throw new ApiException(ErrorCode.Overloaded, $"{most} lists are under way, which is the limit", most, lists);
    }

    private int CountWorking(int more) => Interlocked.Add(ref _working, more);
}
