using RaftKv.Contracts;
using RaftKv.Raft;

namespace RaftKv.Kv;

/// <summary>
/// The map that a node routes by: the controller's, and beyond it the splits that shards are known to have applied. So requests find a
/// new shard without the controller. Any thread reads it; STEP changes it.
/// </summary>
public sealed class LiveMap(ShardMap initial)
{
    private volatile ShardMap _current = initial;
    private IReadOnlyDictionary<GroupId, ShardSplit>? _planned;
    private ulong _since = ulong.MaxValue;
    private ulong _newestRevision;

    /// <summary>Read it once for each decision.</summary>
    public ShardMap Current => _current;

    /// <summary>From this revision on all shards share one sequence; null if they do not. Set it before the map that depends on it.</summary>
    public ulong? Since
    {
        get => Volatile.Read(ref _since) is var since and not ulong.MaxValue ? since : null;
        set => Volatile.Write(ref _since, value ?? ulong.MaxValue);
    }

    /// <summary>All shards take their revisions from the sequencer.</summary>
    public bool IsAdopted => Since is not null;

    /// <summary>There are several shards, and calls may span them.</summary>
    public bool HasOneSequence => _current.Shards.Length > 1 && IsAdopted;

    /// <summary>The newest revision of the cluster that this node has heard of; 0 without one sequence.</summary>
    public ulong NewestRevision { get => Volatile.Read(ref _newestRevision); internal set => Volatile.Write(ref _newestRevision, value); }

    /// <summary>Whether a controller keeps its members up to date.</summary>
    internal bool HasController => _planned is not null;

    /// <param name="planned">By parent: the splits that the controller has decided, and not seen done.</param>
    public void Update(IEnumerable<ShardDescription> shards, IReadOnlyDictionary<GroupId, ShardSplit> planned)
    {
        _planned = planned;
        Set(shards.SelectMany(shard => _current.ById(shard.Id)?.Epoch.Version > shard.Epoch.Version ? Halves(shard) : [shard]));
    }

    /// <summary>A replica of the shard has applied this version. False if the map cannot show that yet.</summary>
    public bool TryReach(GroupId group, ulong version)
    {
        if (_current.ById(group.Value) is not { } known) return false;
        if (known.Epoch.Version >= version) return true;
        if (_planned is null || !_planned.TryGetValue(group, out ShardSplit split) || split.Epoch.Version != known.Epoch.Version) return false;
        Set(_current.Shards.SelectMany(shard => shard.Id == known.Id ? Halves(shard) : [shard]));
        return version == known.Epoch.Version + 1;
    }

    private ShardDescription[] Halves(ShardDescription shard)
    {
        ShardSplit split = _planned![new GroupId(shard.Id)];
        ShardEpoch epoch = shard.Epoch with { Version = shard.Epoch.Version + 1 };
        return
        [
            new(shard.Id, new HashRange(shard.Range.Start, split.At), epoch, shard.Replicas),
            new(split.Child.Value, new HashRange(split.At, shard.Range.End), epoch, shard.Replicas),
        ];
    }

    private void Set(IEnumerable<ShardDescription> shards) =>
        _current = new ShardMap(shards, _current.LeaseReads, _current.LeaseElectionMicros)
        {
            FirstRevision = _current.FirstRevision,
            Revisions = _current.Revisions,
        };
}
