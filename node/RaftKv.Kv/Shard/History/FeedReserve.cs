using RaftKv.Contracts;

namespace RaftKv.Kv;

/// <summary>
/// Keeps the changes that this node's feed has yet to read when a sweep is about to delete them. A replica that was paused applies writes,
/// their compaction and its sweep at once, and the feed's watchers have missed nothing. Owned by APPLY.
/// </summary>
/// <param name="read">Reads the change index.</param>
internal sealed class FeedReserve(Func<ChangesRequest, ChangesChunk> read)
{
    /// <summary>A feed that is further behind than so many reads, or than <see cref="MaxBytes"/>, does not keep up.</summary>
    private const int MaxReads = 8;
    private const int MaxBytes = 2 * Limits.Mebi;

    /// <summary>The feed's last request that waits. It has everything before that revision.</summary>
    private ChangesRequest? _position;

    /// <summary>Whole revisions, from that of the request up to the chunk's next.</summary>
    private (ChangesRequest Asked, ChangesChunk Chunk)? _kept;

    public void OnWaiting(ChangesRequest asked)
    {
        _position = asked;
        if (asked.Revision >= _kept?.Chunk.Next) _kept = null;
    }

    /// <summary>The changes before <paramref name="compacted"/> may go now. The store holds everything written.</summary>
    public void BeforeSweep(ulong compacted)
    {
        if (_position is not { } asked || asked.Revision > compacted) return;
        _position = null;
        ChangesChunk all = read(asked = asked with { Item = 0 });
        if (all.Next == 0) return;
        for (int reads = 1; reads < MaxReads && all.NextItem == 0 && all.Next <= compacted && all.Events.Sum(one => one.Bytes) < MaxBytes; reads++)
        {
            ChangesChunk more = read(asked with { Revision = all.Next });
            all = more with { Events = [.. all.Events, .. more.Events] };
        }

        _kept = (asked, all with { Events = all.Events.FindAll(change => change.Revision < all.Next), NextItem = 0 });
    }

    /// <summary>The answer to a request for changes that are gone; null if they were not kept.</summary>
    /// <param name="refusal">Says where the shard stands now.</param>
    public ChangesChunk? Find(ChangesRequest asked, ChangesChunk refusal)
    {
        if (_kept is not var (first, chunk) || asked.Revision < first.Revision || asked.Revision >= chunk.Next || asked.Item != 0) return null;
        bool hasSameKeys = asked.Hashes == first.Hashes && asked.Keys is { End: { } end } && end.Span.SequenceEqual(first.Keys.End.GetValueOrDefault().Span)
            && asked.Keys.Start.Span.SequenceEqual(first.Keys.Start.Span);
        if (!hasSameKeys || (asked.WantsPrevious, asked.WantsTtl) != (first.WantsPrevious, first.WantsTtl)
            || !KeyRanges.AreEqual(asked.Only, first.Only)) return null;
        return refusal with { Next = chunk.Next, Events = chunk.Events.FindAll(change => change.Revision >= asked.Revision) };
    }
}
