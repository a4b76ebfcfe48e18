using System.Runtime.InteropServices;
using RaftKv.Raft;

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

    public void CheckInvariants()
    {
        long sum = 0;
        foreach (long bytes in _byOwner.Values)
        {
            Invariant.Holds(bytes > 0);
            sum += bytes;
        }

        Invariant.Holds(sum == Total);
    }
}
