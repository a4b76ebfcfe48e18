using RaftKv.Contracts;
using RaftKv.MultiRaft;

namespace RaftKv.Kv;

/// <summary>Makes a call through this node's <see cref="Router"/>. The answer comes once, and never before this has returned.</summary>
public delegate void ShardRead(KvRequest request, ulong hash, long timeoutMicros, Action<KvResponse> onAnswer);

/// <summary>The bounds of a <see cref="WatchHub"/>. Sizes are sums of <see cref="WatchEvent.Bytes"/>.</summary>
public sealed record WatchOptions
{
    /// <summary>Recent events of all shards, in equal shares.</summary>
    public long RecentBytes { get; init; } = 16 * Limits.Mebi;

    /// <summary>Events that all streams have taken and not sent. History that they have not taken gets a quarter of this on top.</summary>
    public long UnsentBytes { get; init; } = UnsentBytesOf(Limits.Default);

    /// <summary>One watcher's queue.</summary>
    public int QueueBytes { get; init; } = Limits.Mebi;

    /// <summary>What is read from a shard, or handed to a stream, at a time. A revision is never divided.</summary>
    public int ChunkBytes { get; init; } = 256 * Limits.Kibi;

    public int MaxRevisionBytes { get; init; } = Limits.Default.MaxWatchRevisionBytes;

    /// <summary>A watcher that is at most so far behind the recent events does not wait for others to share its reading with.</summary>
    public uint NearRevisions { get; init; } = 128;

    /// <summary>After so long without a change, a majority must confirm that there was none.</summary>
    public long QuietMicros { get; init; } = 1_000_000;

    /// <summary>A shard that confirms nothing for so long counts as cut off.</summary>
    public long ConfirmMicros { get; init; } = 3_000_000;

    /// <summary>Watches get half of a node's budget for answers that clients have not taken.</summary>
    public static long UnsentBytesOf(Limits limits) => limits.MaxUntakenAnswerBytes / 2;
}

/// <summary>
/// All watches of a node. It follows each watched shard once, by a <see cref="ShardFeed"/>, and knows nothing of leaders or replicas: it
/// reads changes by revision through the router, like any client. So whatever happens to the shard, it goes on at the next revision.
/// </summary>
/// <remarks>Pure, and not thread-safe: one lock guards the hub, its streams, and the answers of <see cref="ShardRead"/>.</remarks>
/// <param name="later">Calls back once, after a pause, and under that lock.</param>
public sealed class WatchHub(WatchOptions options, LiveMap map, ShardRead read, Action<Action> later)
{
    private readonly Dictionary<HashRange, ShardFeed> _feeds = [];
    private long _numbers;

    public int Watchers { get; internal set; }

    /// <summary>How often the store was read for watchers that were behind.</summary>
    public long HistoryReads { get; internal set; }

    /// <summary>What the events in memory take.</summary>
    public long RecentBytes => _feeds.Values.Sum(feed => feed.Recent.Bytes);

    /// <summary>The memory of the events that wait for clients.</summary>
    public long UnsentBytes => Unsent.Bytes + Held.Bytes;

    internal UnsentEvents Unsent { get; } = new(options.UnsentBytes, then => later(then));

    internal HeldHistory Held { get; } = new(options.UnsentBytes / 4);

    internal WatchOptions Options => options;

    internal LiveMap Map => map;

    /// <summary>Creates the timeout for one reader's linearizable reads of changes.</summary>
    internal GrowingTimeout NewReadTimeout() => GrowingTimeout.From(options.ConfirmMicros, maxFactor: 4);

    internal long RecentShare => options.RecentBytes / Math.Max(1, _feeds.Count);

    internal void Later(Action then) => later(then);

    /// <summary>For a new watcher.</summary>
    internal long TakeNumber() => _numbers++;

    /// <summary>Chooses the feed for a new watcher.</summary>
    /// <param name="head">The answer to <see cref="ChangesRequest.Head"/> for these keys.</param>
    internal ShardFeed FeedOf(EtcdRange keys, ChangesChunk head)
    {
        // The head may predate the first split. After that split, a watcher of a single hash belongs to the feed of its own shard.
        return head.Shard.IsFull && map.HasOneSequence && keys.Hash is { } hash
            ? FeedOfHash(hash, head.Newest + 1)
            : FeedOfShard(head.Shard, head.Newest + 1);
    }

    /// <summary>Returns the feed of the shard that now owns the hash. A new feed begins at revision <paramref name="next"/>.</summary>
    internal ShardFeed FeedOfHash(ulong hash, ulong next) => FeedOfShard(map.Current.ByHash(hash).Range, next);

    /// <param name="next">Where a new feed begins. The revision before it must be one of a shard that owned all these hashes.</param>
    private ShardFeed FeedOfShard(HashRange shard, ulong next) =>
        _feeds.TryGetValue(shard, out ShardFeed? feed) ? feed : _feeds[shard] = new ShardFeed(this, shard, next);

    internal void Forget(ShardFeed feed) => _feeds.Remove(feed.Shard);

    /// <summary>Asks for the <see cref="ChangesChunk.Locked"/> keys of the parts that were prepared before the revision.</summary>
    /// <param name="onDone">Gets null if the read fails.</param>
    internal void ReadLocks(HashRange hashes, ulong before, Action<ChangesChunk?> onDone) =>
        read(ChangesRequest.Locks(hashes, before).ToRequest(), hashes.Start, options.ConfirmMicros, answer =>
            onDone(answer.Error is null ? ChangesChunk.Of(answer) : null));

    /// <summary>
    /// Reads the next changes, and asks again while the last revision is not whole. Each piece of a revision has its own deadline. A later
    /// piece that times out is requested once more, linearizably, because a failure would discard all earlier pieces.
    /// </summary>
    /// <param name="confirmMicros">The timeout of each linearizable read.</param>
    /// <param name="onDone">Gets the chunk with revision-compacted too; and with batch-too-large, where its Next is that revision.</param>
    internal void ReadRevisions(ChangesRequest request, long confirmMicros, Action<ErrorCode?, ChangesChunk?> onDone)
    {
        List<WatchEvent> events = [];
        (long bytes, bool hadOneSequence) = (0, map.HasOneSequence);
        ulong version = 0;
        Ask(request);

        void Ask(ChangesRequest asked, bool mayRetry = false) =>
            read(asked.ToRequest(), asked.Hashes.Start, asked.Waits ? options.QuietMicros : confirmMicros, answer =>
            {
                // The items of a revision are counted in one shard, and anew after a merge. All shards together answer with whole
                // revisions.
                bool isRenumbered =
                    asked.Item > 0 && (asked.Hashes.IsFull ? map.HasOneSequence != hadOneSequence : answer.Epoch.Version != version);
                if (answer.Error is null) version = answer.Epoch.Version;
                if (mayRetry && ChangesRequest.HasTimedOut(answer.Error)) Ask(asked with { Waits = false });
                else if (answer.Error is not null) onDone(answer.Error, null);
                else if (isRenumbered) ReadRevisions(request, confirmMicros, onDone);
                else Take(asked, ChangesChunk.Of(answer));
            });

        void Take(ChangesRequest asked, ChangesChunk chunk)
        {
            events.AddRange(chunk.Events);
#if MUTANTS
            if (Raft.Mutants.On(Raft.Mutant.WatchLosesRestOfRevision) && chunk.NextItem > 0) chunk = chunk with { Next = chunk.Next + 1, NextItem = 0 };
#endif
            if (chunk.Next == 0)
            {
                onDone(ErrorCode.RevisionCompacted, chunk);
            }
            else if (chunk.NextItem == 0 || chunk.Next > request.Revision)
            {
                // A revision that is not whole is read again as the first one. So those before it arrive even if it is too large.
                if (chunk.NextItem > 0) events.RemoveAll(change => change.Revision == chunk.Next);
                if (asked.Item >= ImportedChanges.MinItem) ImportedChanges.Sort(events);
                onDone(null, chunk with { Events = events });
            }
            else
            {
                bytes += chunk.Events.Sum(change => change.Bytes);
                if (bytes > options.MaxRevisionBytes) onDone(ErrorCode.BatchTooLarge, chunk);
                else Ask(asked with { Item = chunk.NextItem }, mayRetry: true);
            }
        }
    }
}
