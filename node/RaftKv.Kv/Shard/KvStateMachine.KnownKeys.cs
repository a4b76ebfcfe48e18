#if MUTANTS
using RaftKv.Raft;

#endif
namespace RaftKv.Kv;

/// <content>
/// Finds a key's newest version without the store. That a key has none is known too, as long as all keys fit into the cache: searches
/// that miss load the store's keys into it, piece by piece. None of this changes a result.
/// </content>
public sealed partial class KvStateMachine
{
    /// <summary>So many seeks cost about as much as loading a piece.</summary>
    private const int MissesPerPiece = 64;

    private const int PiecesPerWarmUp = 8;

    /// <summary>The version row that loading goes on with; null when all keys were loaded.</summary>
    private byte[]? _loadFrom = [RowLayout.VersionTag];
    private int _misses;

    /// <summary>
    /// The shard that this one was split off. Its cache still has this half's keys as of the split, for it neither writes nor loads them.
    /// One thread applies both.
    /// </summary>
    private KvStateMachine? _parent;
    private volatile bool _isClosed;

    private bool IsLoading => _loadFrom is not null && !_newest.HasForgotten;

    /// <inheritdoc/>
    public bool WarmUp()
    {
        for (int piece = 0; piece < PiecesPerWarmUp && IsLoading; piece++) LoadKeys();
        return IsLoading;
    }

    /// <summary>False: only the store can tell.</summary>
    private bool TryGetKnown(ReadOnlySpan<byte> key, out KeyVersion version)
    {
        if (_newest.TryGet(key, out version)) return true;
#if MUTANTS
        if (Mutants.On(Mutant.ParentsCacheOutlivesWrites) && TryInherit(key, out version)) return true;
#endif
        if (_newest.HasForgotten) return _held.TryGet(key, out version, out _);
#if MUTANTS
        if (Mutants.On(Mutant.UnloadedKeyCountsAsAbsent)) return true;
#endif
        if (_loadFrom is null || TryInherit(key, out version)) return true;
        if (_misses++ % MissesPerPiece == 0) LoadKeys();
        return false;
    }

    /// <summary>For a key that was not written since the split: one that this cache has neither got nor forgotten.</summary>
    private bool TryInherit(ReadOnlySpan<byte> key, out KeyVersion version)
    {
        version = default;
        if (_parent is null || !_parent._newest.TryGet(key, out version)) return false;
        _newest.Set(key, version);
        return true;
    }

    /// <summary>A key's first row is its newest, unless the cache has a newer one. Once it forgets keys, that cannot be told.</summary>
    private void LoadKeys() => _loadFrom = WalkVersions(_loadFrom!, isEntry: false, (key, row) =>
    {
        if (_newest.HasForgotten || _newest.TryGet(key, out _)) return;
        Remember(key, RowLayout.ReadVersion(row.Key, row.Value));
    });

    /// <summary>Keeps what the store has said of a key. Of the other half it may say anything, for that is being purged.</summary>
    private void Remember(ReadOnlySpan<byte> key, in KeyVersion found)
    {
        if (found.Revision != 0 && Owns(key)) _newest.Set(key, found);
    }
}
