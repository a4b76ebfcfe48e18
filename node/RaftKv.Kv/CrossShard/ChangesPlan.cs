using RaftKv.Contracts;
using RaftKv.Raft;

namespace RaftKv.Kv;

/// <summary>
/// Fetches the next events for a cross-shard watch. It reads the changes of all shards up to one read revision, and merges them into the
/// <see cref="ChangesChunk"/> that a single shard with all keys would return.
/// </summary>
/// <param name="standings">
/// The current revision and the last write that each shard has reported, by shard id. The plans of a node share this cache to skip shards
/// that have no new events.
/// </param>
internal sealed class ChangesPlan(PlanCalls calls, ChangesRequest request, Dictionary<ulong, ShardStanding> standings)
{
    private const uint MinBytesPerShard = 16 * Limits.Kibi;

    private Term _term;
    private long _firstRevisionBytes;

    public async Pending<KvResponse> RunAsync()
    {
        ulong readRevision = await calls.NewestRevisionAsync(request.Waits ? request.Revision : 0);
        ulong oldest = calls.Watermarks.Since ?? 0;

        // Before all shards used the sequencer, each counted its own revisions, so events from that time cannot be put in one order. If the
        // request starts that early or names no revision, the plan reads no events, and reports only the oldest and newest available
        // revisions.
        bool readsEvents = request.Revision >= Math.Max(1, oldest);
        ulong first = readsEvents ? request.Revision : 0;
        ulong next = readsEvents ? Math.Max(first, readRevision + 1) : 0;
        ChangesChunk?[] chunks;
        do
        {
            ShardDescription[] shards = [.. calls.Map.Shards.Where(shard => !readsEvents || !IsUnchanged(shard, readRevision))];
            uint evenShare = request.MaxBytes / (uint)Math.Max(1, shards.Length);
            uint maxBytes = Math.Min(request.MaxBytes, Math.Max(MinBytesPerShard, evenShare));
            chunks = await Pending.WhenAll(shards.Select(shard => ReadAsync(shard, readRevision, first, maxBytes)));
        }
        while (chunks.Contains(null));

        ChangesChunk empty = new(HashRange.Full, oldest, readRevision, next, 0, []);
        KvResponse answer = new() { Node = calls.Host.Router.NodeName, Term = _term, Revision = readRevision };
        return answer with { Merge = () => answer with { Changes = Merge(empty, chunks!) } };
    }

    /// <summary>
    /// Merges the shards' events, up to the first revision that some shard has not delivered. The events of a revision keep their order if
    /// they come from one shard, and are sorted by key if they come from several.
    /// </summary>
    private static ChangesChunk Merge(ChangesChunk merged, ChangesChunk[] chunks)
    {
        foreach (ChangesChunk chunk in chunks)
            merged = merged with { Oldest = Math.Max(merged.Oldest, chunk.Oldest), Next = Math.Min(merged.Next, chunk.Next) };

        // A shard's events for one revision are incomplete if that revision exceeds the size limit for watches. The plan returns them
        // anyway, marked as incomplete, so that the caller can add up their size and report that the revision is too large.
        bool isTooLarge = Array.Exists(chunks, chunk => chunk.Next == merged.Next && chunk.NextItem > 0);
        var byRevision = chunks
            .SelectMany(static (chunk, shard) => chunk.Events.Select(change => (Change: change, Shard: shard)))
            .Where(item => item.Change.Revision < merged.Next || (isTooLarge && item.Change.Revision == merged.Next))
            .GroupBy(static item => item.Change.Revision)
            .OrderBy(static revision => revision.Key);
        foreach (var revision in byRevision)
        {
            IEnumerable<WatchEvent> events = revision.Select(static item => item.Change);
            bool isFromOneShard = revision.First().Shard == revision.Last().Shard;
            merged.Events.AddRange(isFromOneShard ? events : events.OrderBy(static change => change.Key, ByteArrayComparer.InOrder));
        }

        return isTooLarge ? merged with { NextItem = 1 } : merged;
    }

    /// <summary>
    /// Tells whether the plan can skip a shard because it has no events to deliver. This requires an earlier answer from the shard that is
    /// still up to date, and that shows no write at or after the requested revision. A watermark below that revision is not enough, because
    /// a participant applies the writes of a cross-shard transaction without raising its watermark.
    /// </summary>
    private bool IsUnchanged(ShardDescription shard, ulong readRevision)
    {
#if MUTANTS
        if (Mutants.On(Mutant.WatchSkipsShardByItsMark) && calls.Watermarks.WatermarkOf(shard) < request.Revision) return true;
#endif
        if (!standings.TryGetValue(shard.Id, out ShardStanding last)) return false;
        bool isUpToDate = last.Settled >= Math.Min(readRevision, calls.Watermarks.WatermarkOf(shard));
        return isUpToDate && last.LastWritten < request.Revision;
    }

    /// <summary>
    /// Reads one shard's events, starting at revision <paramref name="first"/>. It keeps reading until it has all events of that revision
    /// or they exceed the size limit. Returns null if the shard has split since the plan chose it.
    /// </summary>
    private async Pending<ChangesChunk?> ReadAsync(ShardDescription shard, ulong readRevision, ulong first, uint maxBytes)
    {
        List<WatchEvent> events = [];
        ChangesRequest next = request with { Hashes = shard.Range, Revision = first, MaxBytes = maxBytes, Item = 0, Waits = false };
        while (true)
        {
            if (await calls.ReadShardsAsync([(next.ToRequest(), shard)], readRevision) is not [var answer]) return null;
            ChangesChunk chunk = ChangesChunk.Of(answer, isExact: true);
            standings[shard.Id] = chunk.Standing!.Value;
            _term = answer.Term;
            events.AddRange(chunk.Events);
            if (chunk.NextItem == 0 || chunk.Next > first) return chunk with { Events = events, NextItem = 0 };

            _firstRevisionBytes += chunk.Events.Sum(static change => (long)change.Bytes);
            if (_firstRevisionBytes > calls.Host.Limits.MaxWatchRevisionBytes) return chunk with { Events = events };
            next = next with { Item = chunk.NextItem, MaxBytes = request.MaxBytes };
        }
    }
}
