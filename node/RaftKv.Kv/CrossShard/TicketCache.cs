using RaftKv.Contracts;

namespace RaftKv.Kv;

/// <summary>The tickets that this node has got, so that most puts with a lease of another shard take one entry. Owned by STEP.</summary>
internal sealed class TicketCache
{
    private const int MaxKept = 100_000;

    private readonly Dictionary<long, (LeaseTicket Ticket, ulong Owner)> _byLease = [];

    /// <summary>Whether the key's shard will ask for a ticket, unless the id was chosen with the key's tag.</summary>
    public static bool IsForeign(in UsedRange put, ShardMap map) =>
        put.Lease != 0 && map.ByHash(LeaseName.Of(put.Lease).Home).Id != map.ByKey(put.Keys.Start.Span).Id;

    /// <summary>A ticket for each lease of these puts that lives in another shard than its key.</summary>
    /// <param name="areRefused">A shard has missed one, so all are asked for anew. Otherwise keys with a tag try without.</param>
    /// <param name="user">Must be allowed to use the leases. A shard takes no ticket of an earlier lease of the same id, so that is exact.</param>
    public async Pending<List<LeaseTicket>> GetAsync(PlanCalls calls, IEnumerable<UsedRange> puts, bool areRefused, ulong user)
    {
        List<Pending<LeaseTicket>> asked = [];
        List<LeaseTicket> tickets = [];
        foreach (IGrouping<long, UsedRange> lease in puts.Where(put => IsForeign(put, calls.Map)).GroupBy(static put => put.Lease))
        {
            ulong bits = lease.Aggregate(0UL, static (all, put) => all | LeaseSpread.BitOf(KeyHash.Of(put.Keys.Start.Span)));
            bool isKept = _byLease.TryGetValue(lease.Key, out var kept);
#if MUTANTS
            if (Mutants.On(Mutant.TicketOfOtherHashesTaken) && !areRefused) bits &= isKept ? 0 : bits;
#endif
            if (!areRefused && isKept && (kept.Ticket.Spread & bits) == bits && !LeaseState.Excludes(kept.Owner, user)) tickets.Add(kept.Ticket);
            else if (areRefused || isKept || !lease.All(static put => KeyHash.IsTagged(put.Keys.Start.Span))) asked.Add(AdmitAsync(calls, lease.Key, bits, user));
        }

        foreach (Pending<LeaseTicket> ticket in asked) tickets.Add(await ticket);
        return tickets;
    }

    private async Pending<LeaseTicket> AdmitAsync(PlanCalls calls, long id, ulong bits, ulong user)
    {
        LeaseTicket ticket = new(LeaseName.Of(id), 0, bits);
        KvResponse answer = await calls.Send(ticket.ToAdmit(), ticket.Lease.Home);
        _byLease.Remove(id);
        if (answer.Error == ErrorCode.LeaseNotFound) return ticket;
        if (answer.Error is not null) throw new PlanFailedException(TxnPlan.BeforeAnyEffect(answer));
        if (_byLease.Count == MaxKept) _byLease.Clear();
        LeaseAnswer admitted = LeaseAnswer.Decode(answer.Value);
        (ticket, ulong owner) = _byLease[id] = (ticket with { Number = answer.Revision, Spread = admitted.Spread }, admitted.Leases is [var lease] ? lease.Owner : 0);
#if MUTANTS
        if (Mutants.On(Mutant.TicketOwnerIgnored)) return ticket;
#endif
        return LeaseState.Excludes(owner, user) ? throw calls.Failure(ErrorCode.PermissionDenied, LeaseState.OfAnotherUser) : ticket;
    }
}
