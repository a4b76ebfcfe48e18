using RaftKv.Contracts;
using RaftKv.MultiRaft.Wire;

namespace RaftKv.Kv;

/// <summary>Exports the leases of a merge's source, and joins them to the target's. No attachments may be among the held rows.</summary>
/// <remarks>
/// A row matters if it is a lease's home, counts keys of its shard, or reserves an id. All other rows are copies that a split has left.
/// Owned by APPLY.
/// </remarks>
internal sealed class LeaseJoin(ShardBatch shard, ShardLeases leases)
{
    /// <summary>A lease and an attachment take about this much in a request and as rows, besides the key.</summary>
    private const int LeaseBytes = 80, AttachmentBytes = 20;

    private readonly LeaseTable _table = leases.Table;
    private readonly ByteWriter _key = new();

    public List<KeyValuePair<ulong, ulong>> Ended => leases.Ended.Slots();

    private HashRange Range => shard.Meta.Range;

    /// <summary>Returns false, and says why, if the leases are too many for one entry.</summary>
    public bool TryExport(out List<CopiedLease> all, out string obstacle)
    {
        (long bytes, long limit) = (0, MergeLimits.RestBytes(shard.Limits));
        (all, obstacle) = ([], $"the {_table.Count} leases of shard {shard.Group.Value} and their keys take more than {limit} bytes");
        foreach (long id in _table.Ids)
        {
            LeaseRow row = leases.Explicit(_table.Find(id)!.Value);
            List<ReadOnlyMemory<byte>> keys = [];
            foreach (byte[] key in OwnKeysOf(id, row))
            {
                if ((bytes += AttachmentBytes + key.Length) > limit) return false;
                keys.Add(key);
            }

            if (!Matters(id, row, keys.Count > 0)) continue;
            if ((bytes += LeaseBytes) > limit) return false;
            all.Add(new CopiedLease(id, row with { DeadlineMillis = Math.Max(row.DeadlineMillis, _table.PausedUntilMillis) }, keys));
        }

        return true;
    }

    /// <summary>Returns why the source's leases cannot join the target's, or null if they can.</summary>
    /// <param name="isFinal">
    /// Whether the source is sealed and the target has no part. Before that, a key may seem to have lost its lease only because the two
    /// shards were read at different times.
    /// </param>
    public string? ObstacleTo(SourceRest rest, bool isFinal)
    {
        int count = _table.Count;
        foreach (var (id, theirs, keys) in rest.Leases)
        {
            LeaseRow? ours = RowThatMatters(id);
            if (ours is null) count++;
            if (ours is null && isFinal && keys.Count > 0 && Range.Contains(theirs.Home)) return Orphaned(id);
            if (ours is not { } row) continue;
            if (row.Home != theirs.Home) return $"both shards have a lease with the id {id:x}; revoke one of them";
            if (ObstacleOfSize(id, row, keys) is { } tooLarge) return tooLarge;
        }

        int limit = shard.Limits.MaxLeasesPerShard;
        if (count > limit) return $"the shards have {count} leases together, and the limit is {limit}";
        return isFinal && OrphansOf(rest).Where(id => _table.Find(id)!.Value.Keys > 0).ToArray() is [var lost, ..] ? Orphaned(lost) : null;
    }

    /// <summary>Call this before the target's range grows, and only if there is no obstacle.</summary>
    /// <param name="inOwnTime">Converts a deadline of the source.</param>
    public void Join(SourceRest rest, Func<ulong, ulong> inOwnTime)
    {
        foreach (long id in OrphansOf(rest).ToArray()) _table.Remove(id);
        foreach (long id in _table.Ids)
        {
            LeaseRow row = _table.Find(id)!.Value;
            if (!Matters(id, row, row.Keys > 0)) _table.Remove(id);
            else if (leases.Explicit(row) is var spelled && spelled != row) _table.Set(id, spelled);
        }

        foreach (var (id, theirs, keys) in rest.Leases)
        {
            LeaseRow? ours = _table.Find(id);
            if (ours is null && Range.Contains(theirs.Home)) continue;
            LeaseRow row = ours is { } kept && !rest.Meta.Range.Contains(theirs.Home)
                ? kept with { IsReserved = kept.IsReserved || (kept.IsGuest && theirs.IsReserved) }
                : theirs with { DeadlineMillis = inOwnTime(theirs.DeadlineMillis) };
            foreach (ReadOnlyMemory<byte> key in keys) shard.Rows.Put(RowLayout.AttachmentKey(_key, id, key.Span), default);
            _table.Add(id, row with { Keys = (ours?.Keys ?? 0) + (uint)keys.Count, EndBytes = (ours?.EndBytes ?? 0) + EndBytesOf(keys) });
        }

#if MUTANTS
        if (Raft.Mutants.On(Raft.Mutant.AbsorbForgetsEndedLeases)) return;
#endif
        foreach (var (slot, revision) in rest.EndedLeases) leases.Ended.RaiseSlot(slot, revision);
    }

    private static long EndBytesOf(IEnumerable<ReadOnlyMemory<byte>> keys) => keys.Sum(static key => EntryWork.OfLeasedKey(key.Span));

    private static string Orphaned(long id) => $"lease {id:x} has ended, and some of its keys have not expired yet";

    private bool Matters(long id, in LeaseRow row, bool hasKeys) =>
        hasKeys || Range.Contains(row.Home) || Range.Contains(LeaseName.Of(id).Home);

    private IEnumerable<byte[]> OwnKeysOf(long id, in LeaseRow row) => row.Keys == 0 ? [] : leases.KeysOf(id).Where(key => shard.Owns(key));

    private LeaseRow? RowThatMatters(long id) =>
        _table.Find(id) is { } row && (Matters(id, row, hasKeys: false) || OwnKeysOf(id, row).Any()) ? row : null;

    /// <summary>Returns the target's rows whose home is in the source, although the source has no such lease.</summary>
    private IEnumerable<long> OrphansOf(SourceRest rest)
    {
        HashSet<LeaseName> known = [.. rest.Leases.Select(static lease => new LeaseName(lease.Id, lease.Row.Home))];
        return _table.Ids.Where(
            id => _table.Find(id)!.Value.Home is var home && rest.Meta.Range.Contains(home) && !known.Contains(new(id, home)));
    }

    /// <summary>The row also counts keys that a split has taken away, so the target's own keys are counted only if it matters.</summary>
    private string? ObstacleOfSize(long id, in LeaseRow ours, List<ReadOnlyMemory<byte>> theirs)
    {
        (int maxKeys, long maxBytes, long theirBytes) = (shard.Limits.MaxKeysPerLease, shard.Limits.MaxEntryBytes, EndBytesOf(theirs));
        if (theirs.Count == 0 || (ours.Keys + theirs.Count <= maxKeys && ours.EndBytes + theirBytes <= maxBytes)) return null;
        ReadOnlyMemory<byte>[] own = [.. OwnKeysOf(id, ours).Select(static key => (ReadOnlyMemory<byte>)key)];
        (int keys, long bytes) = (own.Length + theirs.Count, EndBytesOf(own) + theirBytes);
        if (keys > maxKeys) return $"lease {id:x} has {keys} keys in the two shards, and the limit for one shard is {maxKeys}";
        return bytes > maxBytes ? $"the end of lease {id:x} would read and write {bytes} bytes, and the limit is {maxBytes}" : null;
    }
}
