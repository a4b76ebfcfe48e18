using RaftKv.Contracts;
using RaftKv.MultiRaft.Ports;
using RaftKv.Raft;

namespace RaftKv.Kv;

/// <content>
/// Leases and fences. Renewals and expiry are entries of one log, so no leader can end a lease whose renewal was acknowledged.
/// <para>After a split both halves have every lease. The half that owns its home serves it. In the other it runs out, and takes the keys
/// along that are there. So a lease that may have keys in both halves is not renewed any more.</para>
/// </content>
public sealed partial class KvStateMachine
{
    private readonly LeaseTable _leases;

    /// <param name="nowMillis">The leader's shard time. The last stamp may be a minute old.</param>
    internal EtcdApplied ReadLeases(in KvRequest request, ulong nowMillis)
    {
        LeaseRequest asked = LeaseRequest.Decode(request);
        LeaseName name = asked.Leases[0];
        if (!_meta.Range.Contains(name.Home)) return RefusedEtcd(ErrorCode.WrongShard);
        WriteHeld();
        if (request.Operation == KvOperation.ListLeases) return Told(new LeaseAnswer(LeasesBehind(name.Id, nowMillis), []));
        if (OwnLease(name.Id) is not { } lease) return RefusedEtcd(ErrorCode.LeaseNotFound);

        List<ReadOnlyMemory<byte>> keys = [];
        long bytes = 0;
        foreach (byte[] key in asked.WantsKeys ? KeysOf(name.Id) : [])
        {
            bytes += key.Length;
            if (bytes > _limits.MaxBatchBytes) return RefusedEtcd(ErrorCode.BatchTooLarge, new LimitExceeded(LimitKind.AnswerBytes, _limits.MaxBatchBytes, bytes));
            if (Owns(key)) keys.Add(key);
        }

        return Told(new LeaseAnswer([StateOf(name.Id, lease, nowMillis)], keys));
    }

    private EtcdApplied ApplyLeases(in KvRequest request, ulong revisionFloor)
    {
        LeaseRequest asked = LeaseRequest.Decode(request);
        if (asked.Leases.Any(lease => !_meta.Range.Contains(lease.Home))) return RefusedEtcd(ErrorCode.WrongShard);
        if (RefusalOf(request.Fence) is { } fenced) return RefusedEtcd(fenced);
        return request.Operation switch
        {
            KvOperation.Grant => Grant(asked.Leases[0], asked.TtlMillis),
            KvOperation.Renew => Told(new LeaseAnswer([.. asked.Leases.Select(Renew)], [])),
            KvOperation.Revoke => Revoke(asked.Leases[0].Id, revisionFloor),
            _ => throw Unknown(request.Operation),
        };
    }

    private EtcdApplied Grant(LeaseName name, ulong ttlMillis)
    {
        if (_leases.Find(name.Id) is not null) return RefusedEtcd(ErrorCode.LeaseExists);
        if (_leases.Count >= _limits.MaxLeasesPerShard)
            return RefusedEtcd(ErrorCode.TooManyLeases, new LimitExceeded(LimitKind.Leases, _limits.MaxLeasesPerShard, _leases.Count));
        _leases.Add(name.Id, new LeaseRow(name.Home, ttlMillis, _meta.ShardTimeMillis + ttlMillis, 0, false), _meta.AppliedTerm);
        return Told(null);
    }

    private LeaseState Renew(LeaseName name)
    {
        if (OwnLease(name.Id) is not { } lease || IsParted(lease)) return new LeaseState(name.Id, 0, 0);
#if MUTANTS
        if (Mutants.On(Mutant.RenewalKeepsDeadline)) return new LeaseState(name.Id, lease.TtlMillis, lease.TtlMillis);
#endif
        _leases.Set(name.Id, lease with { DeadlineMillis = _meta.ShardTimeMillis + lease.TtlMillis });
        return new LeaseState(name.Id, lease.TtlMillis, lease.TtlMillis);
    }

    private EtcdApplied Revoke(long id, ulong revisionFloor)
    {
        if (OwnLease(id) is null) return RefusedEtcd(ErrorCode.LeaseNotFound);
        EndLease(id, revisionFloor);
        return Told(null);
    }

    /// <summary>Deletes a lease and its keys, all at one revision. The store holds everything written before this entry.</summary>
    private void EndLease(long id, ulong revisionFloor)
    {
        _leases.Remove(id);
        uint item = 0;
        foreach (byte[] key in KeysOf(id))
        {
            _work.OnRead(key.Length);
            if (!Owns(key))
            {
                _batch.Delete(AttachmentKey(id, key));
                continue;
            }

            KeyVersion current = CurrentVersion(key);
            Invariant.Holds(current.Lease == id, $"{_group}: lease {id:x} has a key whose newest version has lease {current.Lease:x}");
#if MUTANTS
            if (Mutants.On(Mutant.LeaseEndsKeyByKey)) item = 0;
#endif
            if (item == 0) TakeRevision(revisionFloor);
            WriteVersion(key, current, new KeyVersion(_meta.Revision, true, 0, 0, 0), default, item++);
        }
    }

    /// <summary>Why a key cannot be put with this lease; null if it can, or if the lease is 0.</summary>
    private (ErrorCode Error, LimitExceeded? Exceeded)? RefusalOfLease(ReadOnlySpan<byte> key, long id)
    {
        if (id == 0) return null;
        bool isAtHome = _meta.Range.IsFull || (OwnLease(id)?.Home ?? LeaseName.Of(id).Home) == LeaseName.HomeOf(KeyHash.Of(key));
        if (!isAtHome) return (ErrorCode.LeaseElsewhere, null);
        if (OwnLease(id) is not { } lease) return (ErrorCode.LeaseNotFound, null);
        return RefusalOfMore(lease, 1, EntryWork.OfLeasedKey(key)) is { } full && CurrentVersion(key).Lease != id ? (ErrorCode.LeaseFull, full) : null;
    }

    /// <summary>The limit that a lease would pass if a transaction wrote this; null if none would.</summary>
    private LimitExceeded? RefusalOfLeases(TxnWrites writes)
    {
        Dictionary<long, (int Keys, long Bytes)>? added = null;
        for (int i = 0; i < writes.Count && _meta.HasBudget; i++)
        {
            if (writes[i].Version.Lease is var id && (id == 0 || id == writes[i].Replaced.Lease)) continue;
            var (keys, bytes) = (added ??= []).GetValueOrDefault(id);
            added[id] = (++keys, bytes += EntryWork.OfLeasedKey(writes[i].Key.Span));
            if (RefusalOfMore(_leases.Find(id)!.Value, keys, bytes) is { } full) return full;
        }

        return null;
    }

    private LimitExceeded? RefusalOfMore(in LeaseRow lease, int keys, long bytes)
    {
        if (lease.Keys + keys > _limits.MaxKeysPerLease) return new LimitExceeded(LimitKind.LeaseKeys, _limits.MaxKeysPerLease, lease.Keys + keys - 1);
        bool isTooLarge = _meta.HasBudget && lease.EndBytes + bytes > _limits.MaxEntryBytes;
#if MUTANTS
        isTooLarge &= !Mutants.On(Mutant.LeaseOutgrowsBudget);
#endif
        return isTooLarge ? new LimitExceeded(LimitKind.LeaseEndBytes, _limits.MaxEntryBytes, lease.EndBytes + bytes) : null;
    }

    /// <summary>Why a write with this fence must not be applied; null if it may, or if it has none.</summary>
    private ErrorCode? RefusalOf(Fence? fence)
    {
        if (fence is null) return null;
        if (!Owns(fence.Key.Span)) return ErrorCode.SpansShards;
        KeyVersion holder = CurrentVersion(fence.Key.Span);
#if MUTANTS
        if (Mutants.On(Mutant.FenceIgnored) || (Mutants.On(Mutant.FenceTakesAnyToken) && holder.HasValue)) return null;
#endif
        return holder.HasValue && holder.Created == fence.Token ? null : ErrorCode.Fenced;
    }

    /// <summary>A key's lease goes with its version: another version, another lease or none.</summary>
    private void ReplaceLease(ReadOnlySpan<byte> key, long before, long after)
    {
        long bytes = _meta.HasBudget ? EntryWork.OfLeasedKey(key) : 0;
        if (before != 0) _batch.Delete(AttachmentKey(before, key));
        if (_leases.Find(before) is { } left) _leases.Set(before, left with { Keys = left.Keys - 1, EndBytes = Math.Max(0, left.EndBytes - bytes) });
        if (after == 0) return;
        LeaseRow lease = _leases.Find(after) ?? throw new InvariantViolatedException($"{_group}: a put with lease {after:x}, which is gone");
        _batch.Put(AttachmentKey(after, key), default);
        bool isLoose = lease.IsLoose || lease.Home != LeaseName.HomeOf(KeyHash.Of(key));
        _leases.Set(after, lease with { Keys = lease.Keys + 1, IsLoose = isLoose, EndBytes = lease.EndBytes + bytes });
    }

    private bool IsParted(in LeaseRow lease) =>
#if MUTANTS
        !Mutants.On(Mutant.PartedLeaseRenewed) &&
#endif
        lease.IsLoose && !_meta.Range.IsFull;

    private LeaseRow? OwnLease(long id) => _leases.Find(id) is { } lease && _meta.Range.Contains(lease.Home) ? lease : null;

    private IEnumerable<byte[]> KeysOf(long id)
    {
        byte[] prefix = AttachmentKey(id, default).ToArray();
        using IOrderedCursor cursor = _store.OpenCursor(EtcdRange.EndOfPrefix(prefix));
        for (cursor.Seek(prefix); cursor.IsValid; cursor.Next()) yield return cursor.Key[prefix.Length..].ToArray();
    }

    /// <summary>In the order of their ids as unsigned numbers.</summary>
    private List<LeaseState> LeasesBehind(long last, ulong nowMillis)
    {
        List<LeaseState> leases = [];
        using IOrderedCursor cursor = _store.OpenCursor([RowLayout.LeaseTag + 1]);
        _row.Clear();
        RowLayout.WriteLeaseKey(_row, RowLayout.LeaseTag, last);
        for (cursor.Seek(_row.Written); cursor.IsValid && leases.Count < LeaseRequest.MaxLeases; cursor.Next())
        {
            long id = RowLayout.LeaseOf(cursor.Key);
            if (id != last && OwnLease(id) is { } lease) leases.Add(StateOf(id, lease, nowMillis));
        }

        return leases;
    }

    private ReadOnlySpan<byte> AttachmentKey(long id, ReadOnlySpan<byte> key)
    {
        _row.Clear();
        RowLayout.WriteLeaseKey(_row, RowLayout.AttachmentTag, id);
        _row.Raw(key);
        return _row.Written;
    }

    private LeaseState StateOf(long id, in LeaseRow lease, ulong nowMillis) =>
        new(id, lease.TtlMillis, lease.DeadlineMillis - Math.Min(lease.DeadlineMillis, Math.Max(nowMillis, _meta.ShardTimeMillis)));

    private EtcdApplied Told(LeaseAnswer? answer) => new(null, _meta.Revision, _meta.Epoch) { Leases = answer };
}
