namespace RaftKv.Bench.Calls;

/// <summary>What a client asks of the etcd API. No two calls compete for a lock.</summary>
public enum CallKind
{
    Put,
    Get,

    /// <summary>A read of a prefix with up to ten keys.</summary>
    Range,

    /// <summary>A transaction that puts four new keys.</summary>
    Txn,

    /// <summary>A put that counts as done when a watcher of its prefix has the event.</summary>
    Watch,

    /// <summary>One renewal of a lease that has a key.</summary>
    Renew,

    /// <summary>A put, and a delete of its prefix.</summary>
    Delete,

    /// <summary>A grant, a put with the lease, and a revoke.</summary>
    Lease,

    /// <summary>A grant, a lock, an unlock and a revoke.</summary>
    Lock,
}
