using RaftKv.Contracts;
using RaftKv.Raft;

namespace RaftKv.Kv;

/// <summary>Reads the changes of all shards up to a frame, and makes one chunk of them, as a single shard with all keys would.</summary>
/// <param name="quiet">By shard: its own last answer that had no undecided part. A commit raises no mark, so marks alone would not do.</param>
internal sealed class ChangesPlan(PlanCalls calls, ChangesRequest asked, Dictionary<ulong, ShardStanding> quiet)
{
    private const uint LeastShareBytes = 16 * Limits.Kibi;

    private Term _term;
    private long _firstRevisionBytes;

    public async Pending<KvResponse> RunAsync()
    {
        ulong at = await calls.NewestRevisionAsync(asked.Waits ? asked.Revision : 0), since = calls.Watermarks.Since ?? 0;
        ChangesChunk all = new(HashRange.Full, since, at, asked.Revision < Math.Max(1, since) ? 0 : Math.Max(asked.Revision, at + 1), 0, []);
        ChangesChunk?[] chunks = [null];
        while (chunks.Contains(null))
        {
            ShardDescription[] shards = [.. calls.Map.Shards.Where(shard => all.Next == 0 || !IsQuiet(shard, at))];
            uint share = Math.Min(asked.MaxBytes, Math.Max(LeastShareBytes, asked.MaxBytes / (uint)Math.Max(1, shards.Length)));
            Pending<ChangesChunk?>[] reads = [.. shards.Select(shard => ReadAsync(shard, at, all.Next == 0 ? 0 : asked.Revision, share))];
            chunks = new ChangesChunk?[reads.Length];
            for (int i = 0; i < reads.Length; i++) chunks[i] = await reads[i];
        }

        KvResponse answer = new() { Node = calls.Host.Router.NodeName, Term = _term, Revision = at };
        return answer with { Merge = () => answer with { Changes = Merge(all, chunks!) } };
    }

    /// <summary>Up to where all shards have come. The events of one shard keep their order, and those of several come in key order.</summary>
    private static ChangesChunk Merge(ChangesChunk all, ChangesChunk[] chunks)
    {
        foreach (ChangesChunk chunk in chunks) all = all with { Oldest = Math.Max(all.Oldest, chunk.Oldest), Next = Math.Min(all.Next, chunk.Next) };

        // A revision that is too large stays unfinished. Its events tell the hub so.
        bool isTooLarge = Array.Exists(chunks, chunk => chunk.Next == all.Next && chunk.NextItem > 0);
        var byRevision = chunks
            .SelectMany(static (chunk, shard) => chunk.Events.Select(change => (Change: change, Shard: shard)))
            .Where(one => one.Change.Revision < all.Next || (isTooLarge && one.Change.Revision == all.Next))
            .GroupBy(static one => one.Change.Revision)
            .OrderBy(static revision => revision.Key);
        foreach (var revision in byRevision)
        {
            IEnumerable<WatchEvent> events = revision.Select(static one => one.Change);
            all.Events.AddRange(revision.First().Shard == revision.Last().Shard ? events : events.OrderBy(static change => change.Key, ByteArrayComparer.InOrder));
        }

        return isTooLarge ? all with { NextItem = 1 } : all;
    }

    private bool IsQuiet(ShardDescription shard, ulong at) =>
#if MUTANTS
        (Mutants.On(Mutant.WatchSkipsShardByItsMark) && calls.Watermarks.WatermarkOf(shard) < asked.Revision) ||
#endif
        (quiet.TryGetValue(shard.Id, out var last) && last.Settled >= Math.Min(at, calls.Watermarks.WatermarkOf(shard)) && last.LastWritten < asked.Revision);

    /// <summary>Whole revisions of one shard. Null if it has split.</summary>
    private async Pending<ChangesChunk?> ReadAsync(ShardDescription shard, ulong at, ulong first, uint maxBytes)
    {
        List<WatchEvent> events = [];
        for (uint item = 0; ;)
        {
            ChangesRequest request = asked with { Hashes = shard.Range, Revision = first, MaxBytes = maxBytes, Item = item, Waits = false };
            if (await calls.AskAsync([(request.ToRequest(), shard)], at) is not [var answer]) return null;
            ChangesChunk chunk = ChangesChunk.Of(answer, isExact: true);
            (quiet[shard.Id], _term) = (chunk.Standing!.Value, answer.Term);
            events.AddRange(chunk.Events);
            if (chunk.NextItem == 0 || chunk.Next > first) return chunk with { Events = events, NextItem = 0 };
            (item, maxBytes) = (chunk.NextItem, asked.MaxBytes);
            _firstRevisionBytes += chunk.Events.Sum(static change => (long)change.Bytes);
            if (_firstRevisionBytes > calls.Host.Limits.MaxWatchRevisionBytes) return chunk with { Events = events };
        }
    }
}
