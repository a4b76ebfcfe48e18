using System.Diagnostics.CodeAnalysis;
using RaftKv.Contracts;
using RaftKv.Contracts.Etcd;
using RaftKv.Kv;
using RaftKv.Node.Calls;

namespace RaftKv.Node.Services;

/// <summary>Reads keys in order: a list of the HTTP API, or a range of etcd's API.</summary>
[SuppressMessage("Design", "CA1001", Justification = "A semaphore whose wait handle is never used needs no disposal.")]
internal sealed class Lists(RequestDispatcher dispatcher, Access access, ShardResolver shards)
{
    private readonly RangeCounts _counts = new();
    private readonly SemaphoreSlim _places = new(dispatcher.Limits.MaxListsAtOnce);
    private long _refusals;

    /// <summary>How many lists got no place before their deadline.</summary>
    public long Refusals => Interlocked.Read(ref _refusals);

    /// <summary>Identical large ranges are measured a few at a time. If a crowd shared the processors, all of it would time out.</summary>
    public Turns<object> Measurements { get; } = new(places: Math.Max(1, Environment.ProcessorCount / 2));

    /// <summary>Throws <see cref="ApiException"/>.</summary>
    public RangeReader Open(in Caller caller, RangeRequest range)
    {
        access.Check(caller, AccessAction.Use, Footprint.Of(EtcdRange.Of(range.Key, range.RangeEnd), KeyUse.Read));
        return new RangeReader(dispatcher, shards, range, caller) { Counts = _counts };
    }

    /// <summary>The query at one revision of all shards. Throws <see cref="ApiException"/>.</summary>
    /// <param name="revision">0: the newest one.</param>
    public async Task<KvListQuery> PinAsync(Caller caller, KvListQuery query, ulong revision)
    {
        access.Demand(caller, AccessAction.Use, Footprint.Of(new EtcdRange(query.Start, query.End), KeyUse.Read));
        shards.Resolve(hash: null, static count =>
            $"this cluster has {count} shards, each with revisions of its own. List without a revision, or set revisions=cluster");
        if (revision != 0 && shards.Since is { } since && revision < since)
        {
            string detail = $"revision {revision} is below {since}, where the shards' shared history begins";
            throw new ApiException(ErrorCode.RevisionCompacted, detail, (long)since, (long)revision);
        }

        if (revision != 0) return query with { Revision = revision };

        KvRequest head = ChangesRequest.Head(EtcdRange.OfPrefix(default)).ToRequest();
        ulong newest = ChangesChunk.Of(await dispatcher.AskAsync(caller.AsNode(), head, hash: 0)).Newest;

        // A cluster of release 1.1 is at revision 0 until its first write.
        return newest == 0 ? new KvListQuery(new byte[] { 0 }, new byte[] { 0 }, query.KeysOnly, query.CountOnly) : query with { Revision = newest };
    }

    /// <summary>Throws <see cref="ApiException"/>.</summary>
    /// <param name="isPage">The timeout holds for all of it. Otherwise it holds for each question to the shards.</param>
    public ListReader Open(in Caller caller, KvListQuery query, bool isPage)
    {
        access.Check(caller, AccessAction.Use, Footprint.Of(new EtcdRange(query.Start, query.End), KeyUse.Read));
        Caller reader = isPage ? caller : caller.WithoutExpiry;
        return new ListReader(
            dispatcher, () => new KvListPlan(query, shards.Map, ListReader.MaxWaitingBytes, isPage), reader, _places,
            onRefused: () => Interlocked.Increment(ref _refusals));
    }
}
