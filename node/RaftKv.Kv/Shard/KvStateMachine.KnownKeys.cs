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

    /// <summary>The version row that loading goes on with; null when all keys were loaded.</summary>
    private byte[]? _loadFrom = [RowLayout.VersionTag];
    private int _misses;

    /// <summary>False: only the store can tell.</summary>
    private bool TryGetKnown(ReadOnlySpan<byte> key, out KeyVersion version)
    {
        if (_newest.TryGet(key, out version)) return true;
        if (_newest.HasForgotten) return _held.TryGet(key, out version, out _);
#if MUTANTS
        if (Mutants.On(Mutant.UnloadedKeyCountsAsAbsent)) return true;
#endif
        if (_loadFrom is null) return true;
        if (_misses++ % MissesPerPiece == 0) LoadKeys(_loadFrom);
        return false;
    }

    /// <summary>A key's first row is its newest, unless the cache has a newer one. Once it forgets keys, that cannot be told.</summary>
    private void LoadKeys(byte[] from) => _loadFrom = WalkVersions(from, (key, row) =>
    {
        if (_newest.HasForgotten || _newest.TryGet(key, out _)) return;
        _newest.Set(key, RowLayout.ReadVersion(RowLayout.RevisionOf(row.Key, RowLayout.PrefixOf(row.Key))!.Value, row.Value));
    });
}
