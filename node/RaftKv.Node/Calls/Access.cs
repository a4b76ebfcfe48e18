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
internal class Access
{
    /// <summary>Throws <see cref="ApiException"/> if the caller may not do this.</summary>
    public void Check(in Caller caller, AccessAction action, in Footprint keys = default)
    {
        if (!ReferenceEquals(caller.Identity, Identity.Node)) Authorize(caller.Identity, action, keys);
    }

    /// <summary>There are no permissions yet, so it allows everything.</summary>
    protected virtual void Authorize(Identity identity, AccessAction action, in Footprint keys)
    {
    }
}
