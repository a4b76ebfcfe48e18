using RaftKv.MultiRaft.Ports;

namespace RaftKv.Kv;

/// <summary>The newest version of each key among the rows that are held back from the store. Owned by APPLY. Hot path.</summary>
/// <remarks>Most are never asked for, so they are indexed only when one is.</remarks>
internal sealed class HeldVersions(WriteBatch batch)
{
    private readonly List<(Range Key, KeyVersion Version, Range Row)> _all = [];
    private readonly Dictionary<byte[], int> _newest = new(ByteArrayComparer.Instance);
    private int _indexed;

    /// <summary>The ranges are in the batch: of the user's key, and of the value of the version's row.</summary>
    public void Add(Range key, in KeyVersion version, Range row) => _all.Add((key, version, row));

    public bool TryGet(ReadOnlySpan<byte> key, out KeyVersion version, out ReadOnlySpan<byte> row)
    {
        var newest = _newest.GetAlternateLookup<ReadOnlySpan<byte>>();
        for (; _indexed < _all.Count; _indexed++) newest[batch.Bytes[_all[_indexed].Key]] = _indexed;
        bool isHeld = newest.TryGetValue(key, out int index);
        version = isHeld ? _all[index].Version : default;
        row = isHeld ? batch.Bytes[_all[index].Row] : default;
        return isHeld;
    }

    public void Clear()
    {
        _all.Clear();
        _newest.Clear();
        _indexed = 0;
    }
}
