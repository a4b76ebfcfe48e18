using RaftKv.MultiRaft.Ports;

namespace RaftKv.Kv;

/// <summary>The newest version of each key among the rows that are held back from the store. Owned by APPLY. Hot path.</summary>
/// <remarks>Most are never asked for, so they are indexed only when one is.</remarks>
internal sealed class HeldVersions(WriteBatch batch)
{
    private readonly List<(Range Key, KeyVersion Version, Range Value)> _all = [];
    private readonly Dictionary<byte[], int> _newest = new(ByteArrayComparer.Instance);
    private int _indexed;

    /// <summary>The ranges are in the batch: of the user's key and value.</summary>
    public void Add(Range key, in KeyVersion version, Range value) => _all.Add((key, version, value));

    public bool TryGet(ReadOnlySpan<byte> key, out KeyVersion version, out ReadOnlySpan<byte> value)
    {
        var newest = _newest.GetAlternateLookup<ReadOnlySpan<byte>>();
        for (; _indexed < _all.Count; _indexed++) newest[batch.Bytes[_all[_indexed].Key]] = _indexed;
        bool isHeld = newest.TryGetValue(key, out int index);
        version = isHeld ? _all[index].Version : default;
        value = isHeld ? batch.Bytes[_all[index].Value] : default;
        return isHeld;
    }

    public void Clear()
    {
        _all.Clear();
        _newest.Clear();
        _indexed = 0;
    }
}
