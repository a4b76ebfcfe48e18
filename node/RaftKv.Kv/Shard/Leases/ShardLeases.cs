using RaftKv.Contracts;
using RaftKv.MultiRaft.Ports;
using RaftKv.MultiRaft.Wire;
using RaftKv.Raft;

namespace RaftKv.Kv;

/// <summary>Leases and their keys. Invariant: a key is attached only to the lease that its newest version names. Owned by APPLY.</summary>
/// <remarks>
/// Renewals and expiry are entries of one log, so no leader can end a lease whose renewal was acknowledged.
/// <para>After a split both halves have every lease. The half that owns its home serves it. In the other half it runs out, and deletes the
/// keys there. So a lease that may have keys in both halves is not renewed any more.</para>
/// </remarks>
internal sealed class ShardLeases(ShardBatch shard, VersionStore versions)
{
    private readonly LeaseTable _table = new(shard);
    private readonly Limits _limits = shard.Limits;
    private readonly ByteWriter _key = new();

    public ulong? NextMillis => _table.NextMillis;

    /// <summary>Null unless this shard is the lease's home.</summary>
    public LeaseRow? Find(long id) => _table.Find(id) is { } lease && shard.Meta.Range.Contains(lease.Home) ? lease : null;

    /// <summary>Serves a ReadLease or ListLeases, between batches.</summary>
    /// <param name="nowMillis">The leader's shard time. The last stamp may be a minute old.</param>
    public EtcdApplied Read(in KvRequest request, ulong nowMillis)
    {
        LeaseRequest asked = LeaseRequest.Decode(request);
        var (id, home) = asked.Leases[0];
        if (!shard.Meta.Range.Contains(home)) return shard.Answer(new(ErrorCode.WrongShard));
        shard.WriteHeld();
        if (request.Operation == KvOperation.ListLeases) return shard.Answer(null, leases: new(ListAfter(id, nowMillis), []));
        if (Find(id) is not { } lease) return shard.Answer(new(ErrorCode.LeaseNotFound));

        List<ReadOnlyMemory<byte>> keys = [];
        long bytes = 0;
        foreach (byte[] key in asked.WantsKeys ? KeysOf(id) : [])
        {
            if (ShardRefusal.OfAnswer(bytes += key.Length, _limits) is { } tooLarge) return shard.Answer(tooLarge);
            if (shard.Owns(key)) keys.Add(key);
        }

        return shard.Answer(null, leases: new([StateOf(id, lease, nowMillis)], keys));
    }

    public ShardRefusal? Grant(LeaseName name, ulong ttlMillis)
    {
        if (_table.Find(name.Id) is not null) return new(ErrorCode.LeaseExists);
        if (_table.Count >= _limits.MaxLeasesPerShard)
            return new(ErrorCode.TooManyLeases, new(LimitKind.Leases, _limits.MaxLeasesPerShard, _table.Count));
        _table.Add(name.Id, new LeaseRow(name.Home, ttlMillis, shard.Meta.ShardTimeMillis + ttlMillis, 0, false));
        return null;
    }

    public LeaseState Renew(LeaseName name)
    {
        if (Find(name.Id) is not { } lease || IsParted(lease)) return new LeaseState(name.Id, 0, 0);
        LeaseState renewed = new(name.Id, lease.TtlMillis, lease.TtlMillis);
#if MUTANTS
        if (Mutants.On(Mutant.RenewalKeepsDeadline)) return renewed;
#endif
        _table.Set(name.Id, lease with { DeadlineMillis = shard.Meta.ShardTimeMillis + lease.TtlMillis });
        return renewed;
    }

    public List<long> TakeDue() => _table.TakeDue();

    /// <summary>Returns the keys that the caller must delete or detach. No attachments of the lease may be among the held rows.</summary>
    public IEnumerable<byte[]> Remove(long id)
    {
        _table.Remove(id);
        return KeysOf(id);
    }

    /// <summary>Why a key cannot be put with this lease; null if it can, or if the lease is 0.</summary>
    public ShardRefusal? RefusalOfPut(ReadOnlySpan<byte> key, long id)
    {
        if (id == 0) return null;
        bool isAtHome = shard.Meta.Range.IsFull || (Find(id)?.Home ?? LeaseName.Of(id).Home) == LeaseName.HomeOf(KeyHash.Of(key));
        if (!isAtHome) return new(ErrorCode.LeaseElsewhere);
        if (Find(id) is null) return new(ErrorCode.LeaseNotFound);
        return RefusalOfMore(id, 1, EntryWork.OfLeasedKey(key)) is { } full && versions.Find(key).Lease != id ? full : null;
    }

    /// <summary>The limit that a lease would pass with so many more keys; null if it would pass none.</summary>
    public ShardRefusal? RefusalOfMore(long id, int keys, long bytes)
    {
        LeaseRow lease = _table.Find(id)!.Value;
        if (lease.Keys + keys > _limits.MaxKeysPerLease)
            return new(ErrorCode.LeaseFull, new(LimitKind.LeaseKeys, _limits.MaxKeysPerLease, lease.Keys + keys - 1));
        bool isTooLarge = shard.Meta.HasBudget && lease.EndBytes + bytes > _limits.MaxEntryBytes;
#if MUTANTS
        isTooLarge &= !Mutants.On(Mutant.LeaseOutgrowsBudget);
#endif
        return isTooLarge ? new(ErrorCode.LeaseFull, new(LimitKind.LeaseEndBytes, _limits.MaxEntryBytes, lease.EndBytes + bytes)) : null;
    }

    /// <summary>Moves a key from one lease to another. 0 is none.</summary>
    public void Reattach(ReadOnlySpan<byte> key, long before, long after)
    {
        long bytes = shard.Meta.HasBudget ? EntryWork.OfLeasedKey(key) : 0;
        if (before != 0) shard.Rows.Delete(RowLayout.AttachmentKey(_key, before, key));
        if (_table.Find(before) is { } left)
            _table.Set(before, left with { Keys = left.Keys - 1, EndBytes = Math.Max(0, left.EndBytes - bytes) });
        if (after == 0) return;
        LeaseRow lease = _table.Find(after)
            ?? throw new InvariantViolatedException($"{shard.Group}: a put with lease {after:x}, which is gone");
        shard.Rows.Put(RowLayout.AttachmentKey(_key, after, key), default);
        bool isLoose = lease.IsLoose || lease.Home != LeaseName.HomeOf(KeyHash.Of(key));
        _table.Set(after, lease with { Keys = lease.Keys + 1, IsLoose = isLoose, EndBytes = lease.EndBytes + bytes });
    }

    private bool IsParted(in LeaseRow lease) =>
#if MUTANTS
        !Mutants.On(Mutant.PartedLeaseRenewed) &&
#endif
        lease.IsLoose && !shard.Meta.Range.IsFull;

    private IEnumerable<byte[]> KeysOf(long id)
    {
        byte[] prefix = RowLayout.AttachmentKey(_key, id, default).ToArray();
        using IOrderedCursor cursor = shard.Store.OpenCursor(EtcdRange.EndOfPrefix(prefix));
        for (cursor.Seek(prefix); cursor.IsValid; cursor.Next()) yield return cursor.Key[prefix.Length..].ToArray();
    }

    /// <summary>Leases are listed in the order of their ids as unsigned numbers.</summary>
    private List<LeaseState> ListAfter(long last, ulong nowMillis)
    {
        List<LeaseState> leases = [];
        using IOrderedCursor cursor = shard.OpenCursor(RowLayout.LeaseTag);
        for (cursor.Seek(RowLayout.LeaseKey(_key, last)); cursor.IsValid && leases.Count < LeaseRequest.MaxLeases; cursor.Next())
        {
            long id = RowLayout.LeaseOf(cursor.Key);
            if (id != last && Find(id) is { } lease) leases.Add(StateOf(id, lease, nowMillis));
        }

        return leases;
    }

    private LeaseState StateOf(long id, in LeaseRow lease, ulong nowMillis) =>
        new(id, lease.TtlMillis, lease.DeadlineMillis - Math.Min(lease.DeadlineMillis, Math.Max(nowMillis, shard.Meta.ShardTimeMillis)));
}
