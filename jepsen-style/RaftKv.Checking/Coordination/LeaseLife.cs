using RaftKv.Checking.Histories;
using RaftKv.Checking.Ttl;

namespace RaftKv.Checking.Coordination;

/// <summary>The calls that name one granted lease, and what they promise about its end. Times are by the harness's clock.</summary>
internal sealed class LeaseLife(ClientCall grant, ClientCall[] calls, ClockError clocks)
{
    public ClientCall Grant => grant;

    public IReadOnlyList<ClientCall> Calls => calls;

    public long TtlMicros => grant.TtlSeconds * 1_000_000L;

    /// <summary>The acknowledged renewal that was sent last, or else the grant.</summary>
    public ClientCall LastRenewal { get; } =
        calls.Where(call => call is { Kind: CallKind.Renew, Outcome: OutcomeKind.Ok }).MaxBy(call => call.Call) ?? grant;

    /// <summary>The acknowledged revoke or unlock that returned first.</summary>
    public ClientCall? Release { get; } = calls.Where(call => LetsGo(call) && call.Outcome == OutcomeKind.Ok).MinBy(call => call.Return);

    /// <summary>When its client first tried to revoke it or to unlock.</summary>
    public long LetGoAt { get; } = calls.Where(LetsGo).Min(call => (long?)call.Call) ?? Operation.Never;

    /// <summary>Before this time the lease must be there, with all its keys.</summary>
    public long SafeUntil => Math.Min(LetGoAt, LastRenewal.Call + TtlChecker.ShortestLife(TtlMicros, clocks.FastestPerMille));

    public static IEnumerable<LeaseLife> Of(IEnumerable<ClientCall> history, ClockError clocks) =>
        from lease in history.Where(call => call.Lease is not null).GroupBy(call => call.Lease)
        from granted in lease.Where(call => call is { Kind: CallKind.Grant, Outcome: OutcomeKind.Ok })
        select new LeaseLife(granted, [.. lease], clocks);

    public override string ToString() => $"lease {grant.Lease} of {grant.TtlSeconds} s";

    private static bool LetsGo(ClientCall call) => call.Kind is CallKind.Revoke or CallKind.Unlock;
}
