using RaftKv.Contracts;
using RaftKv.Raft;

namespace RaftKv.Kv;

/// <summary>
/// The writes that a leader here has refused as locked, and that will come again. No younger transaction may lock what they wait for, or
/// they could wait for ever. Only fairness depends on this, so it is not replicated. Owned by STEP.
/// </summary>
/// <param name="lifeMicros">A claim that is not renewed for so long is forgotten.</param>
internal sealed class LockClaims(long lifeMicros)
{
    /// <summary>For each shard. Each Prepare looks at them all.</summary>
    private const int MaxClaims = 64;

    private readonly Dictionary<GroupId, List<(TxnId Claimant, LockSet Wanted, long At)>> _byShard = [];

    /// <summary>Shards that are about to split take no new transactions until then.</summary>
    private readonly Dictionary<GroupId, long> _closedUntil = [];

    /// <summary>A write in one shard holds no locks, and counts as older than any transaction. Its bytes name it.</summary>
    public static TxnId ClaimantOf(ReadOnlyMemory<byte> encoded) =>
        KvRequest.Decode(encoded) is { Operation: KvOperation.Prepare or KvOperation.Finish } step
            ? TxnPart.Decode(step.Value).Id with { Retries = 0 }
            : new TxnId(0, XxHash64.Hash(KvRequest.WithoutNotes(encoded).Span), 0, 0);

    public bool HasAny(GroupId group) => _byShard.Count > 0 && _byShard.ContainsKey(group);

    public void Close(GroupId group, long untilMicros) => _closedUntil[group] = untilMicros;

    /// <param name="wanted">Null: the write has got through.</param>
    public void Set(long now, GroupId group, TxnId claimant, LockSet? wanted)
    {
        if (!_byShard.TryGetValue(group, out var claims)) _byShard[group] = claims = [];
        claims.RemoveAll(claim => claim.Claimant == claimant);
        if (wanted is not null) claims.Add((claimant, wanted, now));
        if (claims.Count > MaxClaims) claims.Remove(claims.MaxBy(static claim => claim.Claimant));
        if (claims.Count == 0) _byShard.Remove(group);
    }

    /// <summary>The older claim that a Prepare or Finish must give way to; null if it may be proposed.</summary>
    public TxnId? OlderThan(long now, GroupId group, HashRange owned, in KvRequest step)
    {
        if (_closedUntil.GetValueOrDefault(group) > now)
            return step.Operation == KvOperation.Prepare || TxnPart.Decode(step.Value).Votes.Count > 0 ? default(TxnId) : null;
        if (step.Operation != KvOperation.Prepare || !_byShard.TryGetValue(group, out var claims)) return null;
        TxnPart part = TxnPart.Decode(step.Value);
        LockSet wanted = new(ParsedWrite.Of(part), owned);
        return claims.Where(claim => claim.Claimant.IsOlderThan(part.Id with { Retries = 0 }) && claim.Wanted.CollidesWith(wanted))
            .Min(static claim => (TxnId?)claim.Claimant);
    }

    public void OnTick(long now)
    {
        foreach (var (group, claims) in _byShard)
            if (claims.RemoveAll(claim => now - claim.At >= lifeMicros) > 0 && claims.Count == 0) _byShard.Remove(group);
        foreach (var (group, until) in _closedUntil)
            if (until <= now) _closedUntil.Remove(group);
    }
}
