using RaftKv.MultiRaft.Ports;

namespace RaftKv.Kv;

/// <summary>The newest version of each key among the rows that are held back from the store. Owned by APPLY. Hot path.</summary>
/// <remarks>Most are never asked for, so they are indexed only when one is.</remarks>
internal sealed class HeldVersions(WriteBatch batch)
{
    /// <summary>Room for more versions is given back, lest each shard keep that of its largest entry.</summary>
    private const int MaxRetained = 16_384;

    private readonly List<(Range Key, KeyVersion Version, Range Value)> _all = [];
    private readonly Dictionary<Range, int> _newest = new(new KeysInBatch(batch));
    private int _indexed;

    public bool IsEmpty => _all.Count == 0;

    /// <summary>The ranges are in the batch: of the user's key and value.</summary>
    public void Add(Range key, in KeyVersion version, Range value) => _all.Add((key, version, value));

    public bool TryGet(ReadOnlySpan<byte> key, out KeyVersion version, out ReadOnlySpan<byte> value)
    {
        for (; _indexed < _all.Count; _indexed++) _newest[_all[_indexed].Key] = _indexed;
        bool isHeld = _newest.GetAlternateLookup<ReadOnlySpan<byte>>().TryGetValue(key, out int index);
        version = isHeld ? _all[index].Version : default;
        value = isHeld ? batch.Bytes[_all[index].Value] : default;
        return isHeld;
    }

    public void Clear()
    {
        _all.Clear();
        _newest.Clear();
        _indexed = 0;
        if (_all.Capacity <= MaxRetained) return;
        _all.TrimExcess();
        _newest.TrimExcess();
    }

    /// <summary>Compares keys where they lie, so that the index copies none.</summary>
    private sealed class KeysInBatch(WriteBatch batch) : IEqualityComparer<Range>, IAlternateEqualityComparer<ReadOnlySpan<byte>, Range>
    {
        public bool Equals(Range x, Range y) => Equals(batch.Bytes[x], y);

        public int GetHashCode(Range obj) => GetHashCode(batch.Bytes[obj]);

        public bool Equals(ReadOnlySpan<byte> alternate, Range other) => alternate.SequenceEqual(batch.Bytes[other]);

        public int GetHashCode(ReadOnlySpan<byte> alternate) => ByteArrayComparer.Instance.GetHashCode(alternate);

        public Range Create(ReadOnlySpan<byte> alternate) => throw new NotSupportedException("only a key in the batch has a range");
    }
}
