using RaftKv.Contracts;
using RaftKv.MultiRaft.Ports;
using RaftKv.MultiRaft.Wire;
using RaftKv.Raft;

namespace RaftKv.Kv;

/// <summary>
/// Implements a shard's leases, and the attachment of keys to them. Invariant: a key is attached only to the lease that its newest version
/// names. Owned by APPLY.
/// </summary>
/// <remarks>
/// Renewals and expiry are entries of one log, so no leader can end a lease whose renewal was acknowledged. The terms below are explained
/// further in docs/internals/leases.md.
/// <para>
/// A lease's home is a hash, and the shard that owns that hash serves the lease. After a split, both halves have a row of every lease. In a
/// shard that counts its own revisions, the copy in the other half expires, and deletes the keys there. A lease that may have keys in both
/// halves is therefore parted: it can no longer be renewed.
/// </para>
/// <para>
/// In a sequenced shard, that copy is a guest row, which counts the lease's keys in this shard and never expires. A put creates a guest row
/// too, if it brings a <see cref="LeaseTicket"/> from the home as proof that the lease exists. The home knows the lease's spread, which is
/// the hash ranges that may have its keys. If those reach into other shards, the home ends the lease by a transaction.
/// </para>
/// <para>
/// A lease is displaced if its id encodes another hash than its home. It then has a guest row in the shard that its id names, even without
/// keys there. That row reserves the id. Without a reservation, the lease may have a twin: another lease with the same id.
/// </para>
/// <para>
/// A shard is sequenced if it takes its revisions from the sequencer. A key's tag is the part of it that is hashed, so a key with the
/// lease's tag is always in the lease's home. A lease is loose if it took keys of other tags before the shard was sequenced. It is due if
/// it has expired and waits for the transaction that ends it. It is final if it can only expire, as after a restore that may have lost
/// data. Deadlines are in shard time, the clock that log entries carry.
/// </para>
/// </remarks>
internal sealed class ShardLeases(ShardBatch shard, VersionStore versions)
{
    /// <summary>
    /// The interval at which a guest row, or a due lease, is checked again. A guest row then drops the attachments of keys that a split has
    /// moved to another shard.
    /// </summary>
    private const ulong RecheckMillis = 3_600_000;

    /// <summary>
    /// After a restore or a recovery, a guest row outlasts its home's row by this much, so that the home can end all keys at one revision.
    /// </summary>
    private const ulong GuestSlackMillis = 10_000;

    private readonly LeaseTable _table = new(shard);
    private readonly EndedLeases _ended = new(shard);
    private readonly Limits _limits = shard.Limits;
    private readonly ByteWriter _key = new();
    private Dictionary<long, LeaseTicket>? _tickets;

    /// <summary>The shard time at which <see cref="TakeDue"/> next has work, or null if it has none.</summary>
    public ulong? NextMillis => _table.NextMillis;

    /// <summary>How many rows the lists of leases have visited, including guest rows, which they skip.</summary>
    public long Steps { get; private set; }

    public LeaseTable Table => _table;

    /// <summary>The revisions at which leases last ended here, which make older tickets invalid.</summary>
    public EndedLeases Ended => _ended;

    /// <summary>The <see cref="KvRequest.User"/> of the entry that is being applied.</summary>
    public ulong User { get; set; }

    /// <summary>
    /// The leases that wait for the transaction that ends them. A split may have given the homes of some to another shard.
    /// </summary>
    public IReadOnlyList<LeaseTicket> Due => _table.Due;

    private bool ReservesIds => shard.Meta is { IsSequenced: true, HasUniqueLeases: true };

    /// <summary>Returns the lease with this id, or null unless this shard is its home.</summary>
    public LeaseRow? Find(long id) => _table.Find(id) is { } lease && shard.Meta.Range.Contains(lease.Home) ? lease : null;

    /// <summary>
    /// Returns the lease, or null unless this shard is its home. Also returns null if the client names another home, and the lease may have
    /// keys in other shards. Those shards would not know the lease by that name. A revocation would then leave their keys, and a list that
    /// lacks those keys would pass a permission check.
    /// </summary>
    public LeaseRow? Find(LeaseName name) => Find(name.Id) is { } lease && (lease.Home == name.Home || SpreadOf(lease) == 0) ? lease : null;

    /// <summary>Serves a ReadLease, ListLeases or ListAttached, between batches.</summary>
    /// <param name="nowMillis">The leader's current shard time. The time in the last applied entry may be a minute old.</param>
    public EtcdApplied Read(in KvRequest request, ulong nowMillis)
    {
        LeaseRequest asked = LeaseRequest.Decode(request);
        var (id, home) = asked.Leases[0];
        bool isOfGuest = request.Operation == KvOperation.ListAttached;
        if (!isOfGuest && !shard.Meta.Range.Contains(home))
            return shard.Answer(new(ErrorCode.WrongShard));
        if (asked.ChecksAllHomes)
            return Search(id, nowMillis);

        // The reads below scan the store, so the rows that are still held in memory must be written to it first.
        shard.WriteHeld();
        if (request.Operation == KvOperation.ListLeases)
            return shard.Answer(null, leases: ListAfter(id, nowMillis, asked.WantsHomes));
        if ((isOfGuest ? RowOf(asked.Leases[0]) : Find(asked.Leases[0])) is not { } lease)
            return shard.Answer(new(ErrorCode.LeaseNotFound));
        List<ReadOnlyMemory<byte>> keys = [];
        long bytes = 0;
        foreach (byte[] key in asked.WantsKeys ? KeysOf(id) : [])
        {
            bytes += key.Length;
            if (ShardRefusal.OfAnswer(bytes, _limits) is { } tooLarge)
                return shard.Answer(tooLarge);
            if (shard.Owns(key))
                keys.Add(key);
        }

        return shard.Answer(null, leases: new([StateOf(id, lease, nowMillis)], keys) { Spread = SpreadOf(lease) });
    }

    /// <summary>Creates a lease whose home is this shard. Returns why that is refused, or null if it is granted.</summary>
    public ShardRefusal? Grant(LeaseName name, ulong ttlMillis)
    {
        if (_table.Find(name.Id) is not null)
            return new(ErrorCode.LeaseExists);
        if (RefusalOfNewRow() is { } full)
            return full;
        ulong spread = SpreadOfGrant(name);
        LeaseRow lease = new(name.Home, ttlMillis, shard.Meta.ShardTimeMillis + ttlMillis, 0, false);
        _table.Add(name.Id, lease with { Owner = User, Spread = spread, IsReserved = spread != 0 });
        return null;
    }

    /// <summary>
    /// Returns the spread that a new lease begins with. For a displaced lease, it covers the shard whose row reserves the id, so the end of
    /// the lease frees the id. Otherwise it is 0, the empty spread.
    /// </summary>
    public ulong SpreadOfGrant(LeaseName name)
    {
        return ReservesIds && name.IsDisplaced ? LeaseSpread.BitOf(name.IdHome) : 0;
    }

    /// <summary>
    /// Returns why this shard cannot reserve the id of a lease that another shard grants, or null if it has no objection.
    /// </summary>
    public ShardRefusal? RefusalOfReservation(LeaseName name)
    {
        if (!shard.Meta.Range.Contains(name.IdHome))
            return null;
        if (_table.Find(name.Id) is not { } row)
            return RefusalOfNewRow();

        // A split may have left a row of an earlier lease with the same home. That home knows whether the lease still exists.
        return row.Home == name.Home && IsGuest(row) && !row.IsFinal ? null : new(ErrorCode.LeaseExists);
    }

    /// <summary>Reserves the id of a displaced lease that another shard grants, if this shard owns the hash in the id.</summary>
    public void Reserve(LeaseName name)
    {
        if (!shard.Meta.Range.Contains(name.IdHome))
            return;
        LeaseRow row = _table.Find(name.Id) ?? AddGuest(name);
        _table.Set(name.Id, row with { IsGuest = true, IsReserved = true, Owner = User });
    }

    /// <summary>
    /// Drops the copies of other shards' leases that splits have left here without keys, and schedules a recheck of the other copies. A
    /// copy would otherwise take memory for its whole TTL, even after its lease was revoked.
    /// </summary>
    public void DropCopies()
    {
        foreach (long id in _table.IdsWhere((_, row) => !shard.Meta.Range.Contains(row.Home)))
        {
            LeaseRow row = _table.Find(id)!.Value;

            // A lease that a split has parted from its keys must keep the deadline that was promised for them.
            bool keepsDeadline = row.IsFinal || (row.IsLoose && !IsGuest(row));
            ulong recheck = Math.Min(row.DeadlineMillis, shard.Meta.ShardTimeMillis + RecheckMillis);
            if (row.Keys == 0 && !OwnsId(id))
                _table.Remove(id);
            else if (!row.IsGuest && !keepsDeadline)
                _table.Set(id, row with { DeadlineMillis = recheck, IsGuest = IsGuest(row) });
        }
    }

    /// <summary>
    /// Returns a refusal if this shard is the lease's home, and the lease belongs to another user. If the home is in another shard, the
    /// cross-shard plan checks the owner that came with the ticket.
    /// </summary>
    public ShardRefusal? RefusalOfUser(long id)
    {
        return User != 0 && LeaseState.Excludes(Find(id)?.Owner ?? 0, User) ? new(ErrorCode.PermissionDenied) : null;
    }

    /// <summary>Gives a lease a full TTL again. The result has a TTL of 0 if the lease is gone or cannot be renewed.</summary>
    public LeaseState Renew(LeaseName name, ulong user)
    {
        if (Find(name.Id) is not { IsFinal: false } lease || IsParted(lease))
            return new LeaseState(name.Id, 0, 0);
        if (lease.IsDue)
            return LeaseState.Ending(name.Id);
        if (LeaseState.Excludes(lease.Owner, user))
            return new LeaseState(name.Id, 0, 0, lease.Owner);
        LeaseState renewed = new(name.Id, lease.TtlMillis, lease.TtlMillis);
        _table.Set(name.Id, lease with { DeadlineMillis = shard.Meta.ShardTimeMillis + lease.TtlMillis });
        return renewed;
    }

    /// <inheritdoc cref="LeaseTable.LongestTtlMillis"/>
    public ulong LongestTtlMillis => _table.LongestTtlMillis;

    /// <summary>
    /// Gives every lease one full TTL after a restore or a recovery, because renewals may have been lost. A guest row gets the longest TTL
    /// of any lease and a margin, because it cannot tell whether its home still knows the lease.
    /// </summary>
    public void Reopen(Reopen reopen)
    {
        foreach (long id in _table.Ids)
        {
            LeaseRow row = _table.Find(id)!.Value;
            if (row.IsDue)
                continue;
            bool isFinal = row.IsFinal || !reopen.Continues;
            bool usesOwnTtl = row.TtlMillis > 0 && (shard.Meta.Range.Contains(row.Home) || !shard.Meta.IsSequenced);
            ulong ttl = usesOwnTtl ? row.TtlMillis : Math.Max(row.TtlMillis, reopen.LongestTtlMillis) + GuestSlackMillis;
            _table.Set(id, row with { DeadlineMillis = shard.Meta.ShardTimeMillis + ttl, IsFinal = isFinal });
        }
    }

    /// <summary>Returns the ids of the rows whose deadlines have passed, as many as the current entry may handle.</summary>
    public List<long> TakeDue() => _table.TakeDue();

    /// <summary>Returns the deadline of a lease or of a guest row, or null if there is no such row.</summary>
    public ulong? DeadlineOf(long id) => _table.Find(id)?.DeadlineMillis;

    /// <summary>
    /// Returns this lease's row, whether it is the home's row or a guest row. Returns null if there is none, or if the id belongs to a
    /// lease with another home.
    /// </summary>
    public LeaseRow? RowOf(LeaseName name) => _table.Find(name.Id) is { } row && row.Home == name.Home ? row : null;

    /// <summary>
    /// Returns the hash ranges in which a lease may have keys, with one bit for each range. A lease that took keys of other tags while the
    /// cluster had only one shard may have them anywhere.
    /// </summary>
    public ulong SpreadOf(in LeaseRow lease) => lease.IsLoose && shard.Meta.Adopted is { IsFull: true } ? ulong.MaxValue : lease.Spread;

    /// <summary>
    /// Returns the row with explicit flags and spread, so that a merge can move it to another shard. As stored, its meaning may depend on
    /// <see cref="ShardMeta.Adopted"/>, the range that this shard owned when it became sequenced.
    /// </summary>
    public LeaseRow Explicit(in LeaseRow row)
    {
        bool isForeign = !shard.Meta.Range.Contains(row.Home),
            isGuest = isForeign && IsGuest(row);
        bool runsOut = IsParted(row) || (isForeign && !isGuest);
        return row with { IsLoose = false, Spread = SpreadOf(row), IsGuest = isGuest, IsFinal = row.IsFinal || runsOut };
    }

    /// <summary>Widens the spread of a lease whose home is this shard. The answer and its revision make up a ticket.</summary>
    public EtcdApplied Admit(LeaseTicket wanted)
    {
        long id = wanted.Lease.Id;
        if (!shard.Meta.Range.Contains(wanted.Lease.Home))
            return shard.Answer(new(ErrorCode.WrongShard));
        if (RowOf(wanted.Lease) is not { IsFinal: false } lease || IsParted(lease))
            return shard.Answer(new(ErrorCode.LeaseNotFound));
        lease = lease with { Spread = lease.Spread | wanted.Spread };
        _table.Set(id, lease);
        shard.Revisions.Take();
        return shard.Answer(
            null,
            leases: new(lease.Owner == 0 ? [] : [new LeaseState(id, 0, 0, lease.Owner)], []) { Spread = SpreadOf(lease) }
        );
    }

    /// <summary>Sets the tickets of the entry that is being applied.</summary>
    public void UseTickets(List<LeaseTicket>? tickets)
    {
        _tickets = null;
        if (tickets is null || tickets.Count == 0)
            return;
        _tickets = new(tickets.Count);
        foreach (LeaseTicket ticket in tickets)
            _tickets.TryAdd(ticket.Lease.Id, ticket);
    }

    /// <summary>
    /// Tells whether a put with this lease must first get a ticket, or a newer one. A ticket with the number 0 is sufficient, because it
    /// says that the lease is gone.
    /// </summary>
    public bool LacksTicket(ReadOnlySpan<byte> key, long id)
    {
        if (id == 0 || OwnsId(id) || (Find(id) is { } local && !IsAmbiguous(id, local)))
            return false;
        if (TicketFor(id) is not { } ticket)
            return true;
        bool isFresh = ticket.Number > _ended.RevisionOf(id),
            isForKey = (ticket.Spread & LeaseSpread.BitOf(KeyHash.Of(key))) != 0;
        if (ticket.Number == 0)
            return false;

        // A key with the lease's own tag needs no bit in the spread.
        bool isValid = isFresh && (isForKey || LeaseName.HomeOf(KeyHash.Of(key)) == ticket.Lease.Home);
        return !isValid;
    }

    /// <summary>
    /// Handles a row whose deadline has passed. Returns false if the current entry must end the lease. Returns true if it must not, because
    /// the row is a guest row, or because a cross-shard transaction must end the lease. All attachments must have been written to the
    /// store.
    /// </summary>
    public bool TryKeep(long id)
    {
        LeaseRow row = _table.Find(id)!.Value;
        bool isHome = shard.Meta.Range.Contains(row.Home);
        bool endsHere = isHome ? LeaseSpread.IsWithin(SpreadOf(row), [shard.Meta.Range]) : row.IsFinal || !IsGuest(row);
        if (endsHere)
            return false;
        _table.Set(id, row with { DeadlineMillis = shard.Meta.ShardTimeMillis + RecheckMillis, IsDue = isHome, IsGuest = !isHome });
        if (isHome)
            return true;

        // A guest row drops the keys that a split has moved away. It is removed if it then has no keys, and reserves no id.
        foreach (byte[] key in KeysOf(id))
        {
            shard.Work.OnRead(key.Length);
            if (!shard.Owns(key))
                Reattach(key, id, 0);
        }

        if (_table.Find(id) is { Keys: 0 } && !IsReservation(id, row))
            _table.Remove(id);
        return true;
    }

    /// <summary>
    /// Removes a lease's row, and returns the keys that the caller must delete or detach. The lease's attachments must have been written to
    /// the store.
    /// </summary>
    public IEnumerable<byte[]> Remove(long id)
    {
        _table.Remove(id);
        return KeysOf(id);
    }

    /// <summary>Returns the most bytes that ending the lease reads and writes: see <see cref="LeaseRow.EndBytes"/>.</summary>
    public long EndBytesOf(long id) => _table.Find(id)?.EndBytes ?? 0;

    /// <summary>Returns the number of keys that are attached to the lease in this shard.</summary>
    public long KeyCountOf(long id) => _table.Find(id)?.Keys ?? 0;

    /// <summary>Voids the tickets that were given for the lease before this revision.</summary>
    public void OnEnded(long id, ulong revision)
    {
        if (shard.Meta.IsSequenced)
            _ended.Raise(id, revision);
    }

    /// <summary>Returns why a key cannot be put with this lease. Returns null if it can, or if the id is 0, which means no lease.</summary>
    public ShardRefusal? RefusalOfPut(ReadOnlySpan<byte> key, long id)
    {
        if (id == 0)
            return null;
        if (RefusalOfUser(id) is { } foreign)
            return foreign;

        // A final lease can only expire, so it takes no new keys.
        if (_table.Find(id) is { IsFinal: true } && versions.Find(key).Lease != id)
            return new(ErrorCode.LeaseNotFound);

        // If several shards count their own revisions, a lease takes only keys with its own tag.
        bool isTagAllowed =
            shard.Meta.IsSequenced
            || shard.Meta.Range.IsFull
            || (Find(id)?.Home ?? LeaseName.Of(id).Home) == LeaseName.HomeOf(KeyHash.Of(key));
        if (!isTagAllowed || MayMeanTwin(key, id))
            return new(ErrorCode.LeaseElsewhere);
        if (Find(id) is null)
        {
            // This shard is not the lease's home, so the put needs a ticket from another shard, and a guest row.
            if (TicketFor(id) is not { Number: > 0 } ticket || shard.Meta.Range.Contains(ticket.Lease.Home))
                return new(ErrorCode.LeaseNotFound);
            if (_table.Find(id) is not { } guest)
                return RefusalOfNewRow();
            if (guest.Home != ticket.Lease.Home)
                return new(ErrorCode.LeaseElsewhere);
        }

        // A full lease still accepts a put of a key that is already attached to it.
        return RefusalOfMore(id, 1, EntryWork.OfLeasedKey(key)) is { } full && versions.Find(key).Lease != id ? full : null;
    }

    /// <summary>
    /// Like <see cref="RefusalOfPut"/>, for a put or an add. An add to an existing key leaves that key's lease as it is, so the lease that
    /// the add names may be full.
    /// </summary>
    public ShardRefusal? RefusalOfWrite(in KvRequest write)
    {
        ShardRefusal? refusal = RefusalOfPut(write.Key.Span, write.Lease);
        if (refusal is not { Exceeded: not null } || write.Operation != KvOperation.Add)
            return refusal;
        return versions.Find(write.Key.Span).HasValue ? null : refusal;
    }

    /// <summary>Returns the limit that a lease would exceed with this many more keys and bytes, or null if it would exceed none.</summary>
    public ShardRefusal? RefusalOfMore(long id, int keys, long bytes)
    {
        LeaseRow lease = _table.Find(id) ?? default;
        if (lease.Keys + keys > _limits.MaxKeysPerLease)
            return new(ErrorCode.LeaseFull, new(LimitKind.LeaseKeys, _limits.MaxKeysPerLease, lease.Keys + keys - 1));
        bool isTooLarge = shard.Meta.HasBudget && lease.EndBytes + bytes > shard.Work.MaxBytes;
        return isTooLarge ? new(ErrorCode.LeaseFull, new(LimitKind.LeaseEndBytes, shard.Work.MaxBytes, lease.EndBytes + bytes)) : null;
    }

    /// <summary>Moves a key from one lease to another. An id of 0 means no lease.</summary>
    public void Reattach(ReadOnlySpan<byte> key, long before, long after)
    {
        // Older feature levels have no budget for the work of an entry, and do not count what ending the lease will cost.
        long bytes = shard.Meta.HasBudget ? EntryWork.OfLeasedKey(key) : 0;
        if (before != 0)
            shard.Rows.Delete(RowLayout.AttachmentKey(_key, before, key));
        if (_table.Find(before) is { } left)
        {
            if (left is { IsGuest: true, Keys: 1 } && !IsReservation(before, left))
                _table.Remove(before);
            else
                _table.Set(before, left with { Keys = left.Keys - 1, EndBytes = Math.Max(0, left.EndBytes - bytes) });
        }

        if (after == 0)
            return;
        LeaseRow lease = _table.Find(after)
            ?? AddGuest(
                TicketFor(after)?.Lease ?? throw new InvariantViolatedException($"{shard.Group}: a put with lease {after:x}, which is gone")
            );
        shard.Rows.Put(RowLayout.AttachmentKey(_key, after, key), default);
        _table.Set(after, WithKeyHash(lease, KeyHash.Of(key)) with { Keys = lease.Keys + 1, EndBytes = lease.EndBytes + bytes });
    }

    private LeaseTicket? TicketFor(long id) => _tickets is not null && _tickets.TryGetValue(id, out LeaseTicket ticket) ? ticket : null;

    private ShardRefusal? RefusalOfNewRow() =>
        _table.Count >= _limits.MaxLeasesPerShard
            ? new(ErrorCode.TooManyLeases, new(LimitKind.Leases, _limits.MaxLeasesPerShard, _table.Count))
            : null;

    private LeaseRow AddGuest(LeaseName name)
    {
        LeaseRow guest = new(name.Home, 0, shard.Meta.ShardTimeMillis + RecheckMillis, 0, false)
        {
            IsGuest = true,
            Owner = shard.Meta.HasUniqueLeases ? User : 0,
        };
        _table.Add(name.Id, guest);
        return guest;
    }

    /// <summary>Tells whether this shard owns the hash that is encoded in the id.</summary>
    private bool OwnsId(long id) => shard.Meta.Range.Contains(LeaseName.Of(id).Home);

    private bool IsReservation(long id, in LeaseRow guest)
    {
        return guest.IsReserved && OwnsId(id);
    }

    /// <summary>
    /// Tells whether the lease may have a twin, and the caller is not its owner. The caller then needs a ticket, which shows whether a twin
    /// exists.
    /// </summary>
    private bool IsAmbiguous(long id, in LeaseRow local) => ReservesIds && local.MayHaveTwin(id) && local.Owner != User;

    /// <summary>
    /// Whether a put may mean another lease than the one of this id in this shard. A put names no tag, so a lease that may have a twin
    /// takes only keys of its own tag. If a ticket proves that there is a twin, the lease takes them only from its owner.
    /// </summary>
    private bool MayMeanTwin(ReadOnlySpan<byte> key, long id)
    {
        if (!ReservesIds || shard.Meta.Range.IsFull || Find(id) is not { } local || !local.MayHaveTwin(id))
            return false;
        return local.Home != LeaseName.HomeOf(KeyHash.Of(key)) || (IsAmbiguous(id, local) && TicketFor(id) is { Number: > 0 });
    }

    /// <summary>
    /// Looks for a lease of this id with any home. An answer without a lease or an error says that this shard need never be asked again:
    /// all its displaced leases have reserved their ids, and all later ones will.
    /// </summary>
    private EtcdApplied Search(long id, ulong nowMillis)
    {
        if (Find(id) is { } lease)
            return shard.Answer(null, leases: new([StateOf(id, lease, nowMillis)], []));
        return ReservesIds && _table.PossibleTwins == 0
            ? shard.Answer(null, leases: new([], []))
            : shard.Answer(new(ErrorCode.LeaseNotFound));
    }

    /// <summary>
    /// Returns the row as it must be once a key with this hash is attached. The key may make it a guest row, widen its spread, or make it
    /// loose.
    /// </summary>
    private LeaseRow WithKeyHash(in LeaseRow lease, ulong hash)
    {
        if (shard.Meta.IsSequenced && !shard.Meta.Range.Contains(lease.Home))
            return lease with { IsGuest = true };
        if (lease.Home == LeaseName.HomeOf(hash))
            return lease;
        return shard.Meta.IsSequenced ? lease with { Spread = lease.Spread | LeaseSpread.BitOf(hash) } : lease with { IsLoose = true };
    }

    /// <summary>
    /// Tells whether a row whose home is in another shard is a guest row. A copy that a split has left here is one even without the flag,
    /// if its home was still in this shard when the shard became sequenced and the lease is not parted. The copies that splits made before
    /// the shard was sequenced are not, and they expire.
    /// </summary>
    private bool IsGuest(in LeaseRow row)
    {
        return row.IsGuest || (shard.Meta.Adopted is { } adopted && adopted.Contains(row.Home) && !IsParted(row));
    }

    /// <summary>Tells whether a split may have separated the lease from some of its keys, before the shard was sequenced.</summary>
    private bool IsParted(in LeaseRow lease)
    {
        return lease.IsLoose && !(shard.Meta.Adopted ?? shard.Meta.Range).IsFull;
    }

    /// <summary>
    /// Returns the keys that are attached to a lease, including those that a split has moved to another shard. The lease's attachments must
    /// have been written to the store.
    /// </summary>
    public IEnumerable<byte[]> KeysOf(long id)
    {
        byte[] prefix = RowLayout.AttachmentKey(_key, id, default).ToArray();
        using IOrderedCursor cursor = shard.Store.OpenCursor(EtcdRange.EndOfPrefix(prefix));
        for (cursor.Seek(prefix); cursor.IsValid; cursor.Next())
            yield return cursor.Key[prefix.Length..].ToArray();
    }

    /// <summary>Lists the leases after the id <paramref name="last"/>, in the order of their ids as unsigned numbers.</summary>
    private LeaseAnswer ListAfter(long last, ulong nowMillis, bool wantsHomes)
    {
        List<LeaseState> leases = [];
        using IOrderedCursor cursor = shard.OpenCursor(RowLayout.LeaseTag);
        for (cursor.Seek(RowLayout.LeaseKey(_key, last)); cursor.IsValid && leases.Count < LeaseRequest.MaxLeases; cursor.Next())
        {
            Steps++;
            long id = RowLayout.LeaseOf(cursor.Key);
            if (id != last && Find(id) is { } lease)
                leases.Add(StateOf(id, lease, nowMillis));
        }

        return new(leases, []) { Homes = wantsHomes ? leases.ConvertAll(lease => Find(lease.Id)!.Value.Home) : [] };
    }

    private LeaseState StateOf(long id, in LeaseRow lease, ulong nowMillis) =>
        new(
            id,
            lease.TtlMillis,
            lease.IsDue ? 0 : lease.DeadlineMillis - Math.Min(lease.DeadlineMillis, Math.Max(nowMillis, shard.Meta.ShardTimeMillis)),
            lease.Owner
        );
}
