using RaftKv.Contracts;

namespace RaftKv.Kv;

/// <summary>The newest frame that this node has, and the calls that wait for a newer one. Owned by STEP.</summary>
/// <remarks>
/// Marks belong to hashes, not to shards. A replica that has applied a number has applied every split that was committed before the number
/// was given. So a replica that has reached the mark of some hashes, and owns them, lacks no write of them.
/// </remarks>
internal sealed class KnownWatermarks(LiveMap map, long repeatMicros)
{
    /// <summary>By the shards of <see cref="_indexedBy"/>. Those that are missing have the base.</summary>
    private Dictionary<ulong, ulong> _watermarks = [];
    private ShardMap _indexedBy = map.Current;
    private List<(KvCall Call, ulong Revision)> _waiting = [];
    private (SequencerPosition Known, long At)? _awaited;

    public ISequencerLink? Link { get; set; }

    public SequencerPosition Position { get; private set; }

    /// <inheritdoc cref="WatermarkUpdate.Since"/>
    public ulong? Since { get; private set; }

    /// <summary>The newest revision at which shards can be read together; 0 if there is none.</summary>
    public ulong Newest => Since is null ? 0 : Position.Newest;

    public ulong WatermarkOf(ShardDescription shard)
    {
        FollowSplits();
        return _watermarks.GetValueOrDefault(shard.Id, Position.Base);
    }

    /// <summary>Returns the calls that have waited for it.</summary>
    public IEnumerable<KvCall> Apply(WatermarkUpdate update)
    {
        if (update.Position.Base < Position.Base) return [];

        // It was made for an earlier life of this node, and lacks marks that this one has never had.
        bool hasGap = update.After > (update.Position.Base == Position.Base ? Position.Newest : 0);
#if MUTANTS
        hasGap &= !Mutants.On(Mutant.FrameOfEarlierLifeTaken);
#endif
        if (hasGap) return [];
        FollowSplits();
        if (update.Position.Base > Position.Base) (_watermarks, Position, Since) = ([], update.Position, null);
        (Position, Since) = (Position with { Newest = Math.Max(Position.Newest, update.Position.Newest) }, Since ?? update.Since);
        foreach (Watermark watermark in update.Watermarks) Note(watermark);
        map.NewestRevision = Math.Max(map.NewestRevision, Newest);
        if (_waiting.Count == 0) return [];
        ILookup<bool, (KvCall Call, ulong Revision)> byReached = _waiting.ToLookup(waiting => waiting.Revision <= Newest);
        _waiting = [.. byReached[false]];
        return byReached[true].Select(static waiting => waiting.Call);
    }

    /// <summary>The call waits until the sequence has reached the revision.</summary>
    public void Await(KvCall call, ulong revision) => _waiting.Add((call, revision));

    public void OnTurn(long now)
    {
        if (_waiting.Count == 0 || _awaited?.Known == Position) return;
        _awaited = (Position, now);
        Link!.AwaitUpdate(Position, isRepeated: false);
    }

    public void OnTick(long now)
    {
        _waiting.RemoveAll(static waiting => waiting.Call.IsCompleted);
        if (_waiting.Count == 0 || !(now - _awaited?.At >= repeatMicros)) return;
        _awaited = (Position, now);
        Link!.AwaitUpdate(Position, isRepeated: true);
    }

    private void Note(Watermark watermark)
    {
        for (ShardDescription shard = _indexedBy.ByHash(watermark.Hashes.Start); ; shard = _indexedBy.ByHash(shard.Range.End))
        {
            _watermarks[shard.Id] = Math.Max(_watermarks.GetValueOrDefault(shard.Id), watermark.Revision);
            if (shard.Range.Last >= watermark.Hashes.Last) return;
        }
    }

    /// <summary>A child has the mark of its parent, which has taken those of both halves so far.</summary>
    private void FollowSplits()
    {
        if (map.Current is var current && ReferenceEquals(current, _indexedBy)) return;
#if MUTANTS
        if (Mutants.On(Mutant.ChildWithoutMark)) _indexedBy = current;
#endif
        foreach (ShardDescription shard in current.Shards)
            if (_watermarks.TryGetValue(_indexedBy.ByHash(shard.Range.Start).Id, out ulong watermark)) _watermarks[shard.Id] = watermark;
        _indexedBy = current;
    }
}
