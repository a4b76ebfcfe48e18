using Google.Protobuf;
using RaftKv.Contracts.Etcd;
using RaftKv.Kv;
using RaftKv.Raft;

namespace RaftKv.Simulator;

/// <summary>Judges watches, the ends of leases, locks and fenced writes by the <see cref="Simulator.Versions"/> that were written.</summary>
internal sealed class CoordinationOracle
{
    /// <summary>By lease: the revision at which its first key went.</summary>
    private readonly Dictionary<long, long> _endedAt = [];

    /// <summary>Every contender of the lock, oldest first.</summary>
    private readonly List<(long Created, long Deleted)> _places = [];

    public CoordinationOracle() => Versions.Added += OnVersion;

    public Versions Versions { get; } = new();

    /// <summary>Clients that still wait for a lease to end, or for a watch to catch up.</summary>
    public int Unsettled { get; set; }

    public CoordinationCounts Counts { get; private set; }

    /// <summary>A note must have exactly the events behind <paramref name="last"/> up to its revision, in order.</summary>
    /// <param name="compacted">Up to this revision previous values may be gone.</param>
    public void CheckNote(WatchQuery query, ulong last, WatchNote note, ulong compacted)
    {
        Invariant.Holds(note.Revision >= last, $"a watcher at {last} is set back to {note.Revision}");
        int position = 0;
        for (ulong revision = last + 1; revision <= note.Revision; revision++)
        {
            foreach (Event written in Versions.At((long)revision))
            {
                bool isSkipped = written.Type == Event.Types.EventType.Put ? query.SkipsPuts : query.SkipsDeletes;
                if (isSkipped || !query.Keys.Contains(written.Kv.Key.Span)) continue;
                Event? told = position < note.Events.Count ? note.Events[position++].Parse(note.WantsPrevious) : null;
                bool hasPrevious = query.WantsPrevious && (revision > compacted || told?.PrevKv is not null);
                Event expected = new() { Type = written.Type, Kv = written.Kv, PrevKv = hasPrevious ? written.PrevKv : null };
                Invariant.Holds(expected.Equals(told), $"a watcher that goes from {last} to {note.Revision} gets {Show(told)} for {Show(expected)}");
            }
        }

        Invariant.Holds(position == note.Events.Count, $"a watcher that goes from {last} to {note.Revision} gets more events than there are");
        Counts += new CoordinationCounts(position, 0, 0);
    }

    public void ExpectHolder(long token, long revision, string what)
    {
        long holder = _places.Find(place => place.Created <= revision && revision < place.Deleted).Created;
        Invariant.Holds(holder == token, $"at revision {revision} token {token} {what}, but the holder's is {holder}");
    }

    private void OnVersion(Event change)
    {
        (ByteString key, long revision) = (change.Kv.Key, change.Kv.ModRevision);
        if (key == LockClient.Guarded)
        {
            ExpectHolder(long.Parse(change.Kv.Value.Span), revision, "has written");
            Counts += new CoordinationCounts(0, 0, 1);
        }
        else if (LockClient.Queue.Keys.Contains(key.Span))
        {
            if (change.PrevKv is not { CreateRevision: var created }) _places.Add((revision, long.MaxValue));
            else _places[_places.FindLastIndex(place => place.Created == created)] = (created, revision);
        }
        else if (change.PrevKv is { Lease: not 0 and var lease } && key[0] == '{' && !key.Span.StartsWith(BulkClient.Tag))
        {
            if (_endedAt.TryAdd(lease, revision)) Counts += new CoordinationCounts(0, 1, 0);
            Invariant.Holds(_endedAt[lease] == revision, $"the keys of lease {lease:x} go at revisions {_endedAt[lease]} and {revision}");
        }
    }

    private static string Show(Event? change) =>
        change is null ? "nothing" : $"{change.Type} {change.Kv.Key.ToStringUtf8()} at {change.Kv.ModRevision} after {change.PrevKv?.ModRevision}";
}

/// <summary>What was found right.</summary>
internal readonly record struct CoordinationCounts(long Events, long EndedLeases, long FencedWrites)
{
    public static CoordinationCounts operator +(CoordinationCounts left, CoordinationCounts right) =>
        new(left.Events + right.Events, left.EndedLeases + right.EndedLeases, left.FencedWrites + right.FencedWrites);

    public override string ToString() => $"{Events} watched events, {EndedLeases} ended leases, {FencedWrites} fenced writes";
}
