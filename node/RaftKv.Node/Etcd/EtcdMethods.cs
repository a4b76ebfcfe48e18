using System.Collections.Frozen;
using Google.Protobuf;
using Grpc.AspNetCore.Server.Model;
using Grpc.Core;
using RaftKv.Contracts;
using RaftKv.Contracts.Etcd;
using RaftKv.Kv;

namespace RaftKv.Node.Etcd;

/// <summary>All calls of etcd's API that this node answers: the one table for gRPC and for the JSON gateway.</summary>
internal sealed class EtcdMethods(
    Limits limits, KvCalls kv, ClusterCalls cluster, MaintenanceCalls maintenance, AuthCalls auth,
    EtcdStream<IAsyncEnumerable<WatchRequest>> watch, LeaseCalls leases, LockCalls locks, Front front) : IServiceMethodProvider<EtcdMethods>
{
    private const string Package = "etcdserverpb.";
    private const string Lease = Package + "Lease";
    private const string Lock = "v3lockpb.Lock";
    private const string Election = "v3electionpb.Election";

    public IReadOnlyList<EtcdMethod> All { get; } =
    [
        .. Service(
            "KV",
            service => [
                new EtcdStreamMethod<RangeRequest, RangeResponse>(service, "Range", "/v3/kv/range", kv.RangeAsync),
                new EtcdStreamMethod<RangeRequest, RangeStreamResponse>(service, "RangeStream", null, kv.RangeStreamAsync),
                Unary<PutRequest, PutResponse>(service, "Put", "/v3/kv/put", kv.PutAsync),
                Unary<DeleteRangeRequest, DeleteRangeResponse>(service, "DeleteRange", "/v3/kv/deleterange", kv.DeleteRangeAsync),
                Unary<TxnRequest, TxnResponse>(service, "Txn", "/v3/kv/txn", kv.TxnAsync),
                Unary<CompactionRequest, CompactionResponse>(service, "Compact", "/v3/kv/compaction", maintenance.CompactAsync),
            ]),
        new EtcdDuplexMethod<WatchRequest, WatchResponse>(Package + "Watch", "Watch", "/v3/watch", watch),
        Unary<LeaseGrantRequest, LeaseGrantResponse>(Lease, "LeaseGrant", "/v3/lease/grant", leases.GrantAsync),
        Unary<LeaseRevokeRequest, LeaseRevokeResponse>(Lease, "LeaseRevoke", "/v3/lease/revoke", leases.RevokeAsync),
        Unary<LeaseTimeToLiveRequest, LeaseTimeToLiveResponse>(Lease, "LeaseTimeToLive", "/v3/lease/timetolive", leases.TimeToLiveAsync),
        Unary<LeaseLeasesRequest, LeaseLeasesResponse>(Lease, "LeaseLeases", "/v3/lease/leases", leases.ListAsync),
        new EtcdDuplexMethod<LeaseKeepAliveRequest, LeaseKeepAliveResponse>(Lease, "LeaseKeepAlive", "/v3/lease/keepalive", leases.KeepAliveAsync),
        Unary<LockRequest, LockResponse>(Lock, "Lock", "/v3/lock/lock", locks.LockAsync),
        Unary<UnlockRequest, UnlockResponse>(Lock, "Unlock", "/v3/lock/unlock", locks.UnlockAsync),
        Unary<CampaignRequest, CampaignResponse>(Election, "Campaign", "/v3/election/campaign", locks.CampaignAsync),
        Unary<ProclaimRequest, ProclaimResponse>(Election, "Proclaim", "/v3/election/proclaim", locks.ProclaimAsync),
        Unary<LeaderRequest, LeaderResponse>(Election, "Leader", "/v3/election/leader", locks.LeaderAsync),
        Unary<ResignRequest, ResignResponse>(Election, "Resign", "/v3/election/resign", locks.ResignAsync),
        new EtcdStreamMethod<LeaderRequest, LeaderResponse>(Election, "Observe", "/v3/election/observe", locks.ObserveAsync),
        .. Service(
            "Cluster",
            service => [
                Unary<MemberListRequest, MemberListResponse>(service, "MemberList", "/v3/cluster/member/list", cluster.ListAsync),
                Unary<MemberAddRequest, MemberAddResponse>(service, "MemberAdd", "/v3/cluster/member/add", ClusterCalls.AddAsync),
                Unary<MemberRemoveRequest, MemberRemoveResponse>(service, "MemberRemove", "/v3/cluster/member/remove", cluster.RemoveAsync),
                Unary<MemberUpdateRequest, MemberUpdateResponse>(service, "MemberUpdate", "/v3/cluster/member/update", ClusterCalls.UpdateAsync),
                Unary<MemberPromoteRequest, MemberPromoteResponse>(service, "MemberPromote", "/v3/cluster/member/promote", ClusterCalls.PromoteAsync),
            ]),
        .. Service(
            "Maintenance",
            service => [
                Unary<AlarmRequest, AlarmResponse>(service, "Alarm", "/v3/maintenance/alarm", maintenance.AlarmAsync),
                Unary<StatusRequest, StatusResponse>(service, "Status", "/v3/maintenance/status", maintenance.StatusAsync),
                Unary<DefragmentRequest, DefragmentResponse>(service, "Defragment", "/v3/maintenance/defragment", maintenance.DefragmentAsync),
                Unary<HashRequest, HashResponse>(service, "Hash", "/v3/maintenance/hash", maintenance.HashAsync),
                Unary<HashKVRequest, HashKVResponse>(service, "HashKV", "/v3/maintenance/hashkv", maintenance.HashKvAsync),
                Unary<SnapshotRequest, SnapshotResponse>(service, "Snapshot", "/v3/maintenance/snapshot", MaintenanceCalls.SnapshotAsync),
                Unary<MoveLeaderRequest, MoveLeaderResponse>(service, "MoveLeader", "/v3/maintenance/transfer-leadership", maintenance.MoveLeaderAsync),
                Unary<DowngradeRequest, DowngradeResponse>(service, "Downgrade", "/v3/maintenance/downgrade", MaintenanceCalls.DowngradeAsync),
            ]),
        .. Service(
            "Auth",
            service => [
                Unary<AuthStatusRequest, AuthStatusResponse>(service, "AuthStatus", "/v3/auth/status", auth.StatusAsync),
                Unary<AuthEnableRequest, AuthEnableResponse>(service, "AuthEnable", "/v3/auth/enable", (_, _) => throw new RpcException(EtcdError.NoRootUser)),
                Unary<AuthDisableRequest, AuthDisableResponse>(service, "AuthDisable", "/v3/auth/disable", auth.DisableAsync),
                Unary<AuthenticateRequest, AuthenticateResponse>(service, "Authenticate", "/v3/auth/authenticate", (_, _) => throw new RpcException(EtcdError.AuthNotEnabled)),
                Unary<AuthUserListRequest, AuthUserListResponse>(service, "UserList", "/v3/auth/user/list", auth.UsersAsync),
                Unary<AuthRoleListRequest, AuthRoleListResponse>(service, "RoleList", "/v3/auth/role/list", auth.RolesAsync),
                Unary<AuthUserAddRequest, AuthUserAddResponse>(service, "UserAdd", "/v3/auth/user/add", (_, _) => throw AuthCalls.NoUsers()),
                Unary<AuthRoleAddRequest, AuthRoleAddResponse>(service, "RoleAdd", "/v3/auth/role/add", (_, _) => throw AuthCalls.NoUsers()),
                Unary<AuthUserGetRequest, AuthUserGetResponse>(service, "UserGet", "/v3/auth/user/get", (_, _) => throw new RpcException(EtcdError.UserNotFound)),
                Unary<AuthUserDeleteRequest, AuthUserDeleteResponse>(service, "UserDelete", "/v3/auth/user/delete", (_, _) => throw new RpcException(EtcdError.UserNotFound)),
                Unary<AuthUserChangePasswordRequest, AuthUserChangePasswordResponse>(service, "UserChangePassword", "/v3/auth/user/changepw", (_, _) => throw new RpcException(EtcdError.UserNotFound)),
                Unary<AuthUserGrantRoleRequest, AuthUserGrantRoleResponse>(service, "UserGrantRole", "/v3/auth/user/grant", (_, _) => throw new RpcException(EtcdError.UserNotFound)),
                Unary<AuthUserRevokeRoleRequest, AuthUserRevokeRoleResponse>(service, "UserRevokeRole", "/v3/auth/user/revoke", (_, _) => throw new RpcException(EtcdError.UserNotFound)),
                Unary<AuthRoleGetRequest, AuthRoleGetResponse>(service, "RoleGet", "/v3/auth/role/get", (_, _) => throw new RpcException(EtcdError.RoleNotFound)),
                Unary<AuthRoleDeleteRequest, AuthRoleDeleteResponse>(service, "RoleDelete", "/v3/auth/role/delete", (_, _) => throw new RpcException(EtcdError.RoleNotFound)),
                Unary<AuthRoleGrantPermissionRequest, AuthRoleGrantPermissionResponse>(service, "RoleGrantPermission", "/v3/auth/role/grant", (_, _) => throw new RpcException(EtcdError.RoleNotFound)),
                Unary<AuthRoleRevokePermissionRequest, AuthRoleRevokePermissionResponse>(service, "RoleRevokePermission", "/v3/auth/role/revoke", (_, _) => throw new RpcException(EtcdError.RoleNotFound)),
            ]),
    ];

    public Limits Limits => limits;

    /// <inheritdoc/>
    public void OnServiceMethodDiscovery(ServiceMethodProviderContext<EtcdMethods> context)
    {
        foreach (EtcdMethod method in All) method.AddTo(context);
    }

    public EtcdCall CallOf(ServerCallContext context) => Admit(EtcdCall.Of(context.GetHttpContext(), context.Deadline, limits));

    /// <summary>Refuses any call that demands a leader while this node has none, as etcd does.</summary>
    public EtcdCall Admit(EtcdCall call) => front.HasNoLeader && call.NeedsLeader ? throw EtcdError.From(ErrorCode.NoLeader, "") : call;

    /// <summary>The methods of the JSON gateway by their paths.</summary>
    public FrozenDictionary<string, EtcdMethod> ByJsonPath() => All.Where(method => method.JsonPath is not null).ToFrozenDictionary(method => method.JsonPath!, StringComparer.Ordinal);

    private static EtcdMethod[] Service(string name, Func<string, EtcdMethod[]> methods) => methods(Package + name);

    private static EtcdMethod<TRequest, TResponse> Unary<TRequest, TResponse>(
        string service, string name, string jsonPath, Func<TRequest, EtcdCall, Task<TResponse>> answer)
        where TRequest : class, IMessage<TRequest>, new()
        where TResponse : class, IMessage<TResponse>, new() => new(service, name, jsonPath, answer);
}
