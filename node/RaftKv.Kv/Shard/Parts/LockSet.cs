using RaftKv.Contracts;

namespace RaftKv.Kv;

/// <summary>
/// What a write needs in one shard. It needs the keys that it may write, and a lease that it ends or grants, for itself. It shares the keys
/// that it only reads, and the leases that it attaches keys to.
/// </summary>
internal sealed class LockSet
{
    private readonly KeyRanges? _written;
    private readonly KeyRanges? _all;
    private readonly long _ownLease;
    private readonly long[] _sharedLeases;

    /// <param name="uses">Those of other shards are left out.</param>
    public LockSet(IEnumerable<UsedRange> uses, HashRange owned, long ownLease = 0)
    {
        UsedRange[] here = [.. uses.Where(used => used.Keys.Hash is not { } hash || owned.Contains(hash))];
        _written = KeyRanges.Of(here.Where(static used => (used.Use & KeyUse.Write) != 0).Select(static used => used.Keys));
        _all = KeyRanges.Of(here.Select(static used => used.Keys));
#if MUTANTS
        if (Mutants.On(Mutant.ComparedKeysNotLocked)) _all = _written;
#endif
        (_ownLease, _sharedLeases) = (ownLease, [.. here.Select(static used => used.Lease).Where(static id => id != 0).Distinct()]);
    }

    /// <param name="keysOf">The keys that are attached to a lease. Without it the end of a lease locks only the lease.</param>
    public static LockSet Of(in KvRequest request, HashRange owned, Func<long, IEnumerable<byte[]>>? keysOf = null)
    {
        Footprint footprint = Footprint.Of(request);
        IEnumerable<UsedRange> uses = footprint.Uses.ToArray();
        if (request.Fence is { Key.IsEmpty: false } fence) uses = uses.Append(new(new EtcdRange(fence.Key, null), KeyUse.Read));
        long lease = request.Operation is KvOperation.Revoke or KvOperation.Grant ? footprint.Leases[0].Id : 0;
#if MUTANTS
        if (Mutants.On(Mutant.EndOfLeaseLocksNoKeys)) keysOf = null;
#endif
        if (request.Operation == KvOperation.Revoke && keysOf is not null)
            uses = uses.Concat(keysOf(lease).Select(static key => new UsedRange(new EtcdRange(key, null), KeyUse.Delete)));
        return new LockSet(uses, owned, lease);
    }

    public bool Writes(in EtcdRange keys) => _written?.Overlaps(keys) == true;

    public bool Has(ReadOnlySpan<byte> key) => _all?.Contains(key) == true;

    public bool CollidesWith(LockSet other) => Excludes(other) || other.Excludes(this);

    private bool Excludes(LockSet other)
    {
#if MUTANTS
        if (Mutants.On(Mutant.EndingLeaseTakesKeys)) return _written?.Overlaps(other._all) == true;
#endif
        return _written?.Overlaps(other._all) == true || (_ownLease != 0 && (other._ownLease == _ownLease || other._sharedLeases.Contains(_ownLease)));
    }
}
