using RaftKv.Client;
using RaftKv.Contracts;
using RaftKv.Kv;
using RaftKv.MultiRaft.Ports;
using RaftKv.Raft;
using RaftKv.RaftLog;
using RaftKv.RaftLog.Posix;

namespace RaftKv.Shardctl.Offline;

/// <summary>What an export has left out of a data directory.</summary>
/// <param name="Lacking">The hashes of which the directory has no readable replica.</param>
/// <param name="UncommittedEntries">In the raft log, and not known there to be committed.</param>
/// <param name="UndecidedParts">Of transactions over shards. Their writes are not applied.</param>
/// <param name="Damaged">Why replicas could not be read.</param>
internal sealed record DirectoryGaps(LackingRange[] Lacking, long UncommittedEntries, int UndecidedParts, string[] Damaged);

/// <summary>Start and end are 16 hex digits; an end of zeros is 2^64.</summary>
internal sealed record LackingRange(string Start, string End);

/// <summary>The keys of a stopped node: each replica's store, with the rest of its raft log applied in memory.</summary>
internal sealed class StoppedKeys : IDisposable
{
    private const int ReadBytes = 4 * Limits.Mebi;
    private const uint ChunkRows = 256;
    private const uint ChunkBytes = 64 * 1024;

    private readonly StoppedNode _node;
    private readonly List<IOrderedStore> _stores = [];
    private readonly List<KvStateMachine> _replicas = [];
    private readonly List<string> _damaged = [];
    private readonly List<(HashRange Range, KvStateMachine? Replica)> _pieces = [];
    private long _uncommitted;

    private StoppedKeys(StoppedNode node) => _node = node;

    public DirectoryGaps Gaps => new(
        [
            .. _pieces.Where(piece => piece.Replica is null)
                .Select(piece => new LackingRange(HashRange.FormatBound(piece.Range.Start), HashRange.FormatBound(piece.Range.End))),
        ],
        _uncommitted, _replicas.Sum(replica => replica.Unfinished.Parts.Count), [.. _damaged]);

    /// <summary>Throws <see cref="CommandException"/>.</summary>
    /// <param name="takesUncommitted">Applies the whole log.</param>
    public static StoppedKeys Open(string path, bool takesUncommitted, Action<string> progress)
    {
        StoppedKeys keys = new(StoppedNode.Open(path));
        try
        {
            return InspectVerb.Reading(() => keys.Load(takesUncommitted, progress));
        }
        catch (Exception failure)
        {
            keys.Dispose();
            if (failure is LogCorruptException) throw new CommandException(ExitCode.Error, failure.Message);
            throw;
        }
    }

    /// <summary>In byte order. Throws <see cref="StoreFailedException"/>.</summary>
    public IEnumerable<ListItem> List(ListQuery asked, CancellationToken stop)
    {
        byte[]? after = CursorText.TryParse(asked.Cursor ?? "", out byte[] key, out _) ? key : null;
        KvListQuery query = KvListQuery.Of(asked.Prefix.ToArray(), asked.Start.ToArray(), asked.End.ToArray(), after, false, false);
        if (query.IsEmpty) yield break;
        PriorityQueue<IEnumerator<KvRow>, ReadOnlyMemory<byte>> heads =
            new(Comparer<ReadOnlyMemory<byte>>.Create(static (left, right) => left.Span.SequenceCompareTo(right.Span)));
        foreach (var (range, replica) in _pieces)
            if (replica is not null) Advance(RowsOf(replica, range, query, stop).GetEnumerator());
        while (heads.TryDequeue(out IEnumerator<KvRow>? rows, out _))
        {
            KvRow row = rows.Current;
            TimeSpan? ttl = row.TtlMillis == 0 ? null : TimeSpan.FromMilliseconds((long)row.TtlMillis);
            yield return new ListItem(row.Key.ToArray(), row.Value.ToArray(), row.Revision, row.Created, row.Version, ttl, Position.None)
            {
                Lease = row.Lease == 0 ? null : new LeaseId(row.Lease),
            };
            Advance(rows);
        }

        void Advance(IEnumerator<KvRow> rows)
        {
            if (rows.MoveNext()) heads.Enqueue(rows, rows.Current.Key);
        }
    }

    public void Dispose()
    {
        foreach (KvStateMachine replica in _replicas) replica.Dispose();
        foreach (IOrderedStore store in _stores) store.Dispose();
        _node.Dispose();
    }

    private static IEnumerable<KvRow> RowsOf(KvStateMachine replica, HashRange range, KvListQuery query, CancellationToken stop)
    {
        for (ReadOnlyMemory<byte>? next = query.Start; next is { } start;)
        {
            stop.ThrowIfCancellationRequested();
            KvListRequest asked = new(range, start, query.End, 0, ChunkRows, ChunkBytes) { WantsLeases = true };
            KvListChunk chunk = replica.List(asked)!;
            if (chunk.Rows is [{ IsValueLeftOut: true }, ..]) chunk = replica.List(asked with { MaxRows = 1, MaxBytes = uint.MaxValue })!;
            foreach (KvRow row in chunk.Rows) yield return row;
            next = chunk.Next;
        }
    }

    private StoppedKeys Load(bool takesUncommitted, Action<string> progress)
    {
        using ReadOnlyLog log = new(PosixDisk.OpenReadOnly(_node.Layout.Log));
        foreach (RecoveredGroup group in log.Recovered.Groups.Where(group => !group.Group.IsController && group.CommitPoint.Generation != 0))
        {
            progress($"reading the log of shard {group.Group.Value}");
            try
            {
                _replicas.Add(Replay(log, group, takesUncommitted));
            }
            catch (StoreFailedException failure)
            {
                _damaged.Add($"shard {group.Group.Value}: {failure.Message}");
            }
        }

        Tile();
        return this;
    }

    private KvStateMachine Replay(ReadOnlyLog log, RecoveredGroup group, bool takesUncommitted)
    {
        _stores.Add(_node.OpenStore(group.Group, group.CommitPoint.Generation));
        OverlayStore store = new(_stores[^1]);
        KvStateMachine replica = Over(store);
        LogIndex committed = LogIndex.Max(group.HardState.Commit, replica.Applied);
        if (group.LastIndex > committed) _uncommitted += (long)(group.LastIndex.Value - committed.Value);
        for (LogIndex last = takesUncommitted ? group.LastIndex : committed; replica.Applied < last;)
        {
            Entry[] entries = log.Read(group.Group, replica.Applied.Next, last, ReadBytes);
            if (entries.Length == 0) throw new StoreDamagedException($"the store has applied {replica.Applied}, and the raft log lacks the next entry");
            foreach (Entry entry in entries)
            {
                // The node may have stopped before it made the child. Then the state before the split has the child's keys.
                if (replica.ChildOf(entry) is { } child && !log.Recovered.Tombstones.Any(removed => removed.Group == child))
                    _replicas.Add(Over(store.Fork()));
                replica.Begin();
                replica.Apply(entry, wantsResult: false);
                replica.Commit();
            }
        }

        return replica;

        KvStateMachine Over(OverlayStore rows) => new(group.Group, rows, Limits.Default, versionCacheBytes: 0);
    }

    /// <summary>Around a split or a merge, two replicas may have a hash. The one with the higher version has its newer keys.</summary>
    private void Tile()
    {
        ulong[] starts = [.. _replicas.SelectMany(replica => (ulong[])[replica.Meta.Range.Start, replica.Meta.Range.End]).Append(0UL).Distinct().Order()];
        for (int i = 0; i < starts.Length; i++)
        {
            HashRange range = new(starts[i], i + 1 < starts.Length ? starts[i + 1] : 0);
            _pieces.Add((range, _replicas.Where(replica => replica.Meta.Range.Contains(range)).MaxBy(replica => replica.Meta.Epoch.Version)));
        }
    }
}
