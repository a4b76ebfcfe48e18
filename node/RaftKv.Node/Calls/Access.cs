using RaftKv.Contracts;
using RaftKv.Kv;

namespace RaftKv.Node.Calls;

internal enum AccessAction
{
    /// <summary>Reads what every client needs to know: shards, nodes, limits, status, the description of the API.</summary>
    Describe,

    /// <summary>Reads or writes the keys of its footprint.</summary>
    Use,

    /// <summary>Grants a lease, lists leases, or reads the time that one has left.</summary>
    Lease,
    Renew,
    Revoke,
    ListLeaseKeys,

    /// <summary>Reads metrics and the controller's view.</summary>
    Monitor,

    /// <summary>Changes nodes, shards and settings, or looks into a node.</summary>
    Operate,

    /// <summary>Concerns all keys or all users: compaction, the hottest keys, users and roles.</summary>
    Administer,
}

/// <summary>The one place that sees every call of a client but for probes. Each service asks it before it does anything.</summary>
/// <remarks>
/// The dispatcher would be too late, because renewals and watches merge many clients into one request. Any thread. Hot path.
/// </remarks>
/// <param name="allowsAnonymous">Whether a client of a port with TLS may come without a certificate.</param>
internal class Access(bool allowsAnonymous = false)
{
    /// <summary>Throws <see cref="ApiException"/> if the caller may not do this.</summary>
    public void Check(in Caller caller, AccessAction action, in Footprint keys = default)
    {
        if (!ReferenceEquals(caller.Identity, Identity.Node)) Authorize(caller.Identity, action, keys);
    }

    /// <summary>There are no permissions yet, so a client with a certificate may do everything.</summary>
    protected virtual void Authorize(Identity identity, AccessAction action, in Footprint keys)
    {
        if (identity.Origin is not { } origin) return;
        if (origin.IsRefusedAsPlain) throw new ApiException(ErrorCode.BadArgument, Security.Origin.PlainClientRefusal);
        if (origin.Certificate?.Refusal is { } refusal) throw new ApiException(ErrorCode.Unauthenticated, refusal);
        if (allowsAnonymous) return;
        if (origin.Certificate is null) throw new ApiException(ErrorCode.Unauthenticated, "this node needs a client certificate");
        if (origin.Certificate.Nodes.Count > 0) throw new ApiException(ErrorCode.Unauthenticated, $"{origin.Certificate.Title} is a node's, not a user's");
    }
}
