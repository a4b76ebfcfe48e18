using RaftKv.Raft;

namespace RaftKv.Kv;

/// <summary>
/// Remembers the deadlines of the idempotency records that a shard makes while a merge copies it. The next pass of the copy then reads only
/// those deadlines. This is a cache of the replica that exports, and no row depends on it. Owned by APPLY.
/// </summary>
internal sealed class NewDeadlines
{
    /// <summary>The cache forgets everything at this size, which it reaches if a pass takes minutes or the merge is stuck.</summary>
    private const int MaxCount = 100_000;

    /// <summary>For each deadline, the last entry that has added a record. It is null while no merge asks.</summary>
    private Dictionary<ulong, LogIndex>? _addedAt;
    private LogIndex _knownAfter;

    public void Add(ulong deadlineMillis, LogIndex index)
    {
        if (_addedAt?.Count >= MaxCount) Forget();
        _addedAt?[deadlineMillis] = index;
    }

    public void Forget() => _addedAt = null;

    /// <summary>
    /// Returns the ascending deadlines of the records that entries after <paramref name="index"/> have added, or null if they are unknown.
    /// From now on, the cache follows the entries after <paramref name="applied"/>.
    /// </summary>
    public ulong[]? After(LogIndex index, LogIndex applied)
    {
        if (_addedAt is null) (_addedAt, _knownAfter) = ([], applied);
#if MUTANTS
        if (Mutants.On(Mutant.NewLeaderKnowsNoNewRecords) && index != LogIndex.Zero) _knownAfter = index;
#endif
        if (index < _knownAfter) return null;
        _knownAfter = index;
        foreach (var (deadline, addedAt) in _addedAt)
            if (addedAt <= index) _addedAt.Remove(deadline);
        return [.. _addedAt.Keys.Order()];
    }
}
