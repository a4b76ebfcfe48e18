using System.Runtime.InteropServices;

namespace RaftKv.Kv;

/// <summary>Counts bytes in total and for each owner that holds any.</summary>
internal sealed class OwnedBytes
{
    private readonly Dictionary<ulong, long> _byOwner = [];

    public long Total { get; private set; }

    public long Of(ulong owner) => _byOwner.GetValueOrDefault(owner);

    public void Add(ulong owner, long bytes)
    {
        if (bytes == 0) return;
        Total += bytes;
        if ((CollectionsMarshal.GetValueRefOrAddDefault(_byOwner, owner, out _) += bytes) == 0) _byOwner.Remove(owner);
    }
}
