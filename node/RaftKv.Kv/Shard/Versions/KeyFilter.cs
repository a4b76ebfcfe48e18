using RaftKv.Contracts;
using RaftKv.MultiRaft.Wire;

namespace RaftKv.Kv;

/// <summary>
/// Tells without a seek that a key is new, in a shard whose keys no longer fit <see cref="NewestVersions"/>. A seek reads a block of every
/// level, and costs several times as much as the rest of a put. This is a cache: it changes no result. Owned by APPLY. Hot path.
/// </summary>
/// <remarks>
/// It is a Bloom filter, and takes up to half of the version cache. It is made when many seeks find nothing, and those seeks then pay for
/// a walk that fills it. Invariant: it has every key of the shard with a version that lies before the walk's position.
/// </remarks>
/// <param name="minKeys">Tests lower this, so that small shards get a filter too.</param>
internal sealed class KeyFilter(ShardBatch shard, NewestVersions newest, int minKeys)
{
    /// <summary>A new filter leaves space for the shard to grow fourfold. With a byte for each key, it errs for one key in 25.</summary>
    private const int BytesPerRow = 4;

    /// <summary>This many seeks cost more than one step of the walk.</summary>
    private const int MissesPerStep = 64;

    private readonly ByteWriter _nextKey = new();
    private ulong[] _words = [];

    /// <summary>The version row at which the walk resumes, whose key is in <see cref="_nextKey"/>. It is null after the last row.</summary>
    private byte[]? _nextRow;

    /// <summary>The keys that were added, now and at the end of the walk. Keys that were deleted since still count.</summary>
    private (long Now, long AfterWalk) _keys;
    private (int Seeks, int Misses) _recent;
    private bool _isWanted;

    public long Bytes => sizeof(ulong) * (long)_words.Length;

    private long WantedBytes => Math.Min(newest.BudgetBytes / 2, BytesPerRow * shard.Store.Size.Rows);

    /// <summary>A full filter is replaced if a much larger one fits, or if many of its keys may have been deleted.</summary>
    private bool IsWornOut => _nextRow is null && _keys.Now >= Bytes && (WantedBytes >= 2 * Bytes || _keys.Now >= 2 * _keys.AfterWalk);

    /// <summary>Returns true if it is certain that the key has no version.</summary>
    public bool Excludes(ReadOnlySpan<byte> key)
    {
        bool isPassed = _nextRow is null || key.SequenceCompareTo(_nextKey.Written) < 0;
#if MUTANTS
        isPassed |= Mutants.On(Mutant.KeyFilterTrustedAheadOfWalk);
#endif
        if (_words.Length == 0 || !isPassed) return false;
        ulong hash = XxHash64.Hash(key);
        return (WordOf(hash) & BitsOf(hash)) != BitsOf(hash);
    }

    public void Add(ReadOnlySpan<byte> key)
    {
        if (_words.Length == 0) return;
        ulong hash = XxHash64.Hash(key);
        WordOf(hash) |= BitsOf(hash);
        _keys.Now++;
    }

    /// <summary>Records a seek for a key's newest version. The walk of a cold store would wait for the disk, so it pauses then.</summary>
    public void OnSeek(bool isMiss)
    {
        if (!newest.HasForgotten || shard.Store.IsCold) return;
        if (isMiss && ++_recent.Misses % Math.Min(MissesPerStep, 2 * minKeys) == 0 && _nextRow is not null) Walk();
        if (++_recent.Seeks < minKeys * minKeys) return;
        _isWanted = 4 * _recent.Misses >= _recent.Seeks && IsWornOut;
        _recent = default;
#if MUTANTS
        if (Mutants.On(Mutant.KeyFilterMissesHeldKeys)) OnWriting();
#endif
    }

    /// <summary>The held rows are about to go to the store. Only now may a new filter begin, because its walk would miss their keys.</summary>
    public void OnWriting()
    {
        if (!_isWanted) return;
        Drop();
        int words = (int)Math.Clamp(WantedBytes / sizeof(ulong), 1, Array.MaxLength);
        newest.Reserve(sizeof(ulong) * (long)words);
        _words = new ulong[words];
        _nextRow = [RowLayout.VersionTag];
    }

    /// <summary>Drops a filter that takes too much of a version cache that has shrunk.</summary>
    public void FitToCache()
    {
        if (Bytes > newest.BudgetBytes * 3 / 4) Drop();
    }

    /// <summary>A shard owns one range of the upper bits of its keys' hashes, so the filter uses the lower ones.</summary>
    private ref ulong WordOf(ulong hash) => ref _words[((uint)hash * (ulong)_words.Length) >> 32];

    /// <summary>A shift takes the low six bits of its count.</summary>
    private static ulong BitsOf(ulong hash) => (1UL << (int)(hash >> 32)) | (1UL << (int)(hash >> 38)) | (1UL << (int)(hash >> 44));

    private void Drop()
    {
        (_words, _nextRow, _keys, _isWanted) = ([], null, default, false);
        _nextKey.Clear();
        newest.Reserve(0);
    }

    private void Walk()
    {
        int maxRows = Math.Min(VersionWalk.BaseRows, minKeys * minKeys);
        _nextRow = VersionWalk.Step(shard, _nextRow!, maxRows, isEntry: false, (key, row) =>
        {
            if (shard.Owns(key)) Add(key);
        });
        _keys.AfterWalk = _keys.Now;
        _nextKey.Clear();
        if (_nextRow is null) return;
        RowLayout.WriteKeyOf(_nextKey, _nextRow);
#if MUTANTS
        if (Mutants.On(Mutant.KeyFilterSkipsKeyAtPause)) return;
#endif

        // A later version of this key would lie before the walk's position, and the sweep may delete this one meanwhile.
        Add(_nextKey.Written);
    }
}
