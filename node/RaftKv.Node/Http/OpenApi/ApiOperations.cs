using RaftKv.Contracts;
using RaftKv.Contracts.Admin;
using RaftKv.Node.Services;
using static RaftKv.Node.Http.ApiBody;
using static RaftKv.Node.Http.ApiParameters;

namespace RaftKv.Node.Http;

/// <summary>
/// Every call below /v1. Tests hold this table against <see cref="Route.All"/>, and against what a node takes and answers.
/// </summary>
internal static class ApiOperations
{
    public static (string Topic, ApiOperation[] Operations)[] ByTopic() =>
        [("keys", Keys()), ("watches", [Watch()]), ("leases", Leases()), ("locks", Locks()), ("cluster", Views()), ("admin", Admin()), ("users", Users())];

    private static ApiOperation[] Keys() =>
    [
        new("GET /v1/kv/{key}", "get", "Read a key", Bytes) { Parameters = [Key, .. OfGet], AnswerHeaders = AfterGet },
        Put("PUT /v1/kv/{key}", "put", Key),
        Put("PUT /v1/kv", "putByKey64", Key64),
        Delete("DELETE /v1/kv/{key}", "delete", Key),
        Delete("DELETE /v1/kv", "deleteByKey64", Key64),
        new("GET /v1/kv", "list", "List or count keys; with key64, read one")
        {
            Answers = [Json<ListPage>(), new("application/x-ndjson", typeof(ListItem), typeof(ListEnd)), Bytes],
            Parameters =
            [
                .. OfRange,
                Query("limit", Positive, $"At most so many keys. A page has at most {Limits.Default.MaxListKeys}."),
                Query("cursor", Text, "Resume where an answer ended."),
                Query("keysOnly", Flag, "No values."),
                Query("withLeases", Flag, "Also show the lease of each key that has one."),
                Query("countOnly", Flag, "Only the number of keys. Not with limit or cursor."),
                Query("revision", Text, "Show all shards as they were at this revision: a number, or for a list newest."),
                ExpectedCluster,
                Key64 with { IsRequired = false },
                .. OfGet.Where(parameter => parameter.Name != "revision"),
            ],
            AnswerHeaders = [AnsweringCluster],
        },
        new("POST /v1/batch", "batch", "Many puts, gets and deletes; not atomic", Json<BatchAnswer>())
        {
            Request = Json<BatchRequestJson>(), Parameters = OfWrite,
        },
        new("POST /v1/txn", "txn", "Compare, then, else on any keys; atomic", Json<TxnAnswer>())
        {
            Request = Json<TxnRequestJson>(), Parameters = OfWrite, AnswerHeaders = AfterWrite,
        },
    ];

    private static ApiOperation Watch() => new("GET /v1/watch", "watch", "Follow keys by the events created, change, progress and canceled")
    {
        Answers = [new(EventStream.ContentType, typeof(RevisionEvent), typeof(ChangeEvent), typeof(CanceledEvent))],
        Parameters =
        [
            Query("key", Text, "Only this key. Not with prefix, start or end."),
            .. OfRange,
            Query("revision", Positive, "The first revision wanted. By default the next one."),
            Query("prev", Flag, "Add the value that each change has replaced."),
            Query("only", OneOf("put", "delete"), "Only changes of this kind."),
            Query("progress", Between(1, 3_600), "Seconds between events of progress. By default 10."),
            Header("Last-Event-ID", Whole, "Resume after this event. It counts before revision."),
            Query("cluster", Text, "The same as the header RaftKv-Cluster, which overrides it."),
            ExpectedCluster,
        ],
        AnswerHeaders = [AnsweringCluster],
    };

    private static ApiOperation[] Leases() =>
    [
        new("POST /v1/leases", "grantLease", "Grant a lease for ttl seconds", Json<LeaseJson>())
        {
            Request = Json<GrantJson>(), Parameters = [Tag],
        },
        Of<LeaseList>("GET /v1/leases", "listLeases", "List the leases of all shards"),
        Of<LeasesRevoked>(
            "DELETE /v1/leases", "revokeLeasesByOwner", "End the leases of one user; repeat it while more is true",
            Query("owner", Text, "The user's name."), Query("ownerId", Text, "The id of a user, who may have been deleted.")),
        Of<LeaseInfo>("GET /v1/leases/{id}", "getLease", "Read the time that is left", LeaseId, Tag, Query("keys", Flag, "Add its keys.")),
        Of<LeaseJson>("POST /v1/leases/{id}/renew", "renewLease", "Begin the lease's ttl anew", LeaseId, Tag),
        Of<DeleteJson>("DELETE /v1/leases/{id}", "revokeLease", "End a lease, and delete its keys", LeaseId, Tag, Fence),
    ];

    private static ApiOperation[] Locks() =>
    [
        Acquire("POST /v1/locks/{name}", "acquireLock", "Wait until the lease holds the lock"),
        ReadHolder("GET /v1/locks/{name}", "getLock", "Read or follow who holds the lock"),
        Of<DeleteJson>("DELETE /v1/locks/{name}", "releaseLock", "Release the lock, or stop waiting", LockName, ApiParameters.Contender, Token, Fence),
        Acquire("POST /v1/elections/{name}", "campaign", "Wait until the lease leads, with the body as its value"),
        ReadHolder("GET /v1/elections/{name}", "getLeader", "Read or follow who leads"),
        new("PUT /v1/elections/{name}", "proclaim", "Change the leader's value", Json<ProclaimJson>())
        {
            Request = Bytes, Parameters = [LockName, ApiParameters.Contender, Token with { IsRequired = true }, Fence],
        },
        Of<DeleteJson>("DELETE /v1/elections/{name}", "resign", "Resign, or stop waiting", LockName, ApiParameters.Contender, Token, Fence),
    ];

    private static ApiOperation[] Views() =>
    [
        new("GET /v1/shards", "getShardMap", "Which shard owns which hashes", Json<ShardsJson>())
        {
            Parameters = [Query("wait", Between(0, 300), "With If-None-Match: seconds to wait for a change."), .. Conditions],
            AnswerHeaders = [ETag],
        },
        Of<NodesJson>("GET /v1/nodes", "getMembers", "The members of the cluster"),
        Of<StatusJson>("GET /v1/status", "getStatus", "What this node holds and uses"),
        Of<OverviewJson>("GET /v1/overview", "getOverview", "The health of the whole cluster, and its last ten minutes"),
        Of<Limits>("GET /v1/limits", "getLimits", "Every limit of this node"),
    ];

    private static ApiOperation[] Admin() =>
    [
        Of<NodeInfos>("GET /v1/admin/nodes", "listNodes", "The nodes as the controller sees them"),
        Of<NodeInfo>("GET /v1/admin/nodes/{name}", "getNode", "One node, with the scheduler's reasons", NodeName),
        Order<ChangeRequest>("POST /v1/admin/nodes/{name}/drain", "drainNode", "Move all replicas away", NodeName),
        Order<ChangeRequest>("POST /v1/admin/nodes/{name}/undrain", "undrainNode", "Let it take replicas again", NodeName),
        Order<ChangeRequest>("POST /v1/admin/nodes/{name}/remove", "removeNode", "Empty it, and refuse its disk for ever", NodeName),
        Of<ShardInfos>("GET /v1/admin/shards", "listShards", "The shards as the controller sees them"),
        Of<ShardInfo>("GET /v1/admin/shards/{id}", "getShard", "One shard, with the scheduler's reasons", ShardId),
        Order<SplitRequest>("POST /v1/admin/shards/{id}/split", "splitShard", "Cut it in two", ShardId),
        Order<MergeRequest>("POST /v1/admin/shards/{id}/merge", "mergeShard", "Merge it with its neighbour", ShardId),
        Of<OperationInfo>("POST /v1/admin/shards/merge", "mergeShards", "Merge shards until a given number are left") with
        {
            Request = Json<MergeDownRequest>(),
        },
        Of<OperationInfo>("POST /v1/admin/shards/{id}/move", "moveShard", "Move one replica", ShardId) with
        {
            Request = Json<MoveRequest>(),
        },
        Of<CheckInfo>("GET /v1/admin/shards/{id}/check", "getCheck", "How its replicas compare", ShardId),
        Of<CheckInfo>("POST /v1/admin/shards/{id}/check", "checkShard", "Begin to compare all rows of its replicas", ShardId),
        Order<TrustRequest>("POST /v1/admin/shards/{id}/trust", "trustReplica", "Say which of its differing replicas is right", ShardId),
        new("POST /v1/admin/recovery", "recoveryStep", "One step of shardctl recover, in a format of its own", Bytes) { Request = Bytes },
        new("POST /v1/admin/shards/{id}/transfer-leader", "transferLeader", "Hand its leadership over", Json<TransferJson>())
        {
            Request = OptionalJson<TransferRequestJson>(), Parameters = [ShardId],
        },
        Of<HotKeys>(
            "GET /v1/admin/top/keys", "getHotKeys", "The hottest keys of the last second",
            Query("by", OneOf("requests", "writes"), "The order. By default requests."),
            Query("limit", Between(1, 1_000), "At most so many keys. By default 20.")),
        Of<ClusterConfig>("GET /v1/admin/config", "getConfig", "The cluster's settings"),
        Order<ConfigRequest>("PATCH /v1/admin/config", "configure", "Change the settings that are given"),
        Of<OperationInfos>(
            "GET /v1/admin/operations", "listOperations", "Open operations, and the last ones that have ended",
            Query("state", OneOf("all", "open"), "By default all."),
            Query("source", OneOf("controller", "node"), "node: the asked node's own copy, which may be old.")),
        new("POST /v1/admin/backup", "readForBackup", "One page of a backup, in the binary format of shardctl", Bytes) { Request = Bytes },
        new("POST /v1/admin/backup/forget", "forgetBackup", "Stop monitoring a retired destination of backups", Json<ForgottenJson>())
        {
            Request = Json<ForgetRequestJson>(),
        },
        Of<OperationInfo>("GET /v1/admin/operations/{id}", "getOperation", "One operation and its progress", OperationId),
        Order<ChangeRequest>("POST /v1/admin/operations/{id}/cancel", "cancelOperation", "Take back a move, drain or removal", OperationId),
        Order<ChangeRequest>("POST /v1/admin/upgrade/finalize", "finalizeUpgrade", "End the hold of an upgrade, and with it the way back"),
    ];

    private static ApiOperation[] Users() =>
    [
        Of<LoginAnswer>("POST /v1/login", "login", "Get a token for a password") with { Request = Json<LoginRequest>() },
        Of<CallerInfo>("GET /v1/whoami", "whoAmI", "Who the node takes the caller for"),
        Of<AuthInfo>("GET /v1/admin/auth", "getAuth", "The settings of authentication"),
        Change<AuthRequest>("PATCH /v1/admin/auth", "setAuth", "Enable or disable authentication, or set the greatest age of rights"),
        Of<AccessChanged>("POST /v1/admin/auth/rotate-key", "rotateKey", "End all of the cluster's tokens"),
        Change<OidcIssuer>("PUT /v1/admin/auth/oidc", "setOidc", "Take the tokens of an OIDC issuer"),
        Of<AccessChanged>("DELETE /v1/admin/auth/oidc", "deleteOidc", "Take no OIDC tokens"),
        Of<AccessChanged>("PUT /v1/admin/auth/revoked/{id}", "revokeCertificates", "Refuse the certificates of a key", KeyId),
        Of<AccessChanged>("DELETE /v1/admin/auth/revoked/{id}", "restoreCertificates", "Take the certificates of a key again", KeyId),
        Of<UserInfos>("GET /v1/admin/users", "listUsers", "All users"),
        Change<NewUserRequest>("POST /v1/admin/users", "addUser", "Add a user"),
        Of<UserInfo>("GET /v1/admin/users/{name}", "getUser", "One user", UserName),
        Change<UserRequest>("PATCH /v1/admin/users/{name}", "changeUser", "Change the members that are given", UserName),
        Of<AccessChanged>("DELETE /v1/admin/users/{name}", "deleteUser", "Delete a user", UserName),
        Change<RoleRequest>("POST /v1/admin/users/{name}/grant", "grantRole", "Give the user a role", UserName),
        Change<RoleRequest>("POST /v1/admin/users/{name}/revoke", "revokeRole", "Take a role from the user", UserName),
        Of<RoleInfos>("GET /v1/admin/roles", "listRoles", "All roles that were added"),
        Change<RoleRequest>("POST /v1/admin/roles", "addRole", "Add a role"),
        Of<RoleInfo>("GET /v1/admin/roles/{name}", "getRole", "One role", RoleName),
        Of<AccessChanged>("DELETE /v1/admin/roles/{name}", "deleteRole", "Delete a role, and take it from its users", RoleName),
        Change<KeyAccess>("POST /v1/admin/roles/{name}/grant", "grantKeys", "Give the role a right on keys", RoleName),
        Change<KeyAccess>("POST /v1/admin/roles/{name}/revoke", "revokeKeys", "Take the right on exactly these keys from the role", RoleName),
    ];

    private static ApiOperation Change<TRequest>(string line, string id, string summary, params ApiParameter[] parameters) =>
        Of<AccessChanged>(line, id, summary, parameters) with { Request = Json<TRequest>() };

    private static ApiOperation Of<TAnswer>(string line, string id, string summary, params ApiParameter[] parameters) =>
        new(line, id, summary, Json<TAnswer>()) { Parameters = parameters };

    private static ApiOperation Order<TRequest>(string line, string id, string summary, params ApiParameter[] parameters) =>
        Of<OperationInfo>(line, id, summary, parameters) with { Request = OptionalJson<TRequest>() };

    private static ApiOperation Put(string line, string id, ApiParameter key) =>
        Of<PutAnswer>(line, id, "Store the body as a value", [key, .. OfPut]) with
        {
            Request = Bytes,
            AnswerHeaders = [ETag, .. AfterWrite],
        };

    private static ApiOperation Delete(string line, string id, ApiParameter key) =>
        Of<DeleteJson>(line, id, "Delete a key", [key, .. Conditions, .. OfWrite]) with { AnswerHeaders = AfterWrite };

    private static ApiOperation Acquire(string line, string id, string summary) =>
        Of<Holder>(line, id, summary, LockName, ApiParameters.Contender, Patience, Fence) with { Request = Bytes with { IsOptional = true } };

    private static ApiOperation ReadHolder(string line, string id, string summary) => new(line, id, summary)
    {
        Answers = [Json<Holder>(), new(EventStream.ContentType, typeof(Holder), typeof(VacantEvent), typeof(CanceledEvent))],
        Parameters = [LockName, Observe],
    };
}
