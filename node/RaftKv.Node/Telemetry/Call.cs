namespace RaftKv.Node.Telemetry;

/// <summary>
/// What a request asks for. Every switch over calls names each of them, so that the compiler finds the places where a new one is missing.
/// </summary>
internal enum Call
{
    /// <summary>No call has this path, or none of this path has this method.</summary>
    None,
    Put,
    Add,
    Get,
    Delete,
    List,
    Batch,
    Txn,
    Watch,
    Grant,
    Renew,
    Revoke,
    RevokeByOwner,
    Lease,
    Leases,
    Acquire,
    Holder,
    Proclaim,
    Release,
    Usage,
    SetQuota,
    RemoveQuota,
    Shards,
    Nodes,
    Quotas,
    Status,
    Overview,
    Limits,
    OpenApi,

    /// <summary>A file of the console, or the way to it.</summary>
    Console,
    TransferLeader,
    Backup,
    ForgetBackup,
    Recovery,

    // The controller's calls. Switches name them as the range from AdminNodes to Cancel.
    AdminNodes,
    AdminNode,
    AdminShards,
    AdminShard,
    TopKeys,
    Config,
    Operations,
    Operation,
    Drain,
    Undrain,
    Remove,
    Split,
    SplitUp,
    Merge,
    MergeDown,
    Move,
    LastCheck,
    Check,
    Trust,
    Configure,
    Finalize,
    Cancel,

    Live,
    Ready,
    Health,
    Version,
    Metrics,
    DebugGroups,
    DebugGroup,
    DebugOptions,
    DebugFiles,
    DebugLog,

    /// <summary>A call of etcd's KV service.</summary>
    EtcdKv,

    /// <summary>A call of another gRPC service.</summary>
    Grpc,

    /// <summary>A call of etcd's API in JSON.</summary>
    EtcdJson,
    LogLevel,
    SetLogLevel,
    Login,

    /// <summary>Shows or changes users, roles or authentication.</summary>
    Users,
}
