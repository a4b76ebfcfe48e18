using Grpc.Core;
using RaftKv.Contracts.Etcd;
using RaftKv.Node.Calls;

namespace RaftKv.Node.Etcd;

/// <summary>etcd's Auth service, as it answers where there are no users and authentication is off.</summary>
internal sealed class AuthCalls(EtcdHeaders headers, Access access)
{
    public Task<AuthStatusResponse> StatusAsync(AuthStatusRequest request, EtcdCall call) =>
        Task.FromResult(new AuthStatusResponse { Header = headers.Of(), AuthRevision = 1 });

    public Task<AuthDisableResponse> DisableAsync(AuthDisableRequest request, EtcdCall call) =>
        Task.FromResult(new AuthDisableResponse { Header = HeaderFor(call) });

    public Task<AuthUserListResponse> UsersAsync(AuthUserListRequest request, EtcdCall call) =>
        Task.FromResult(new AuthUserListResponse { Header = HeaderFor(call) });

    public Task<AuthRoleListResponse> RolesAsync(AuthRoleListRequest request, EtcdCall call) =>
        Task.FromResult(new AuthRoleListResponse { Header = HeaderFor(call) });

    public static RpcException NoUsers() => new(new Status(StatusCode.Unimplemented, "this release has no users and roles"));

    private ResponseHeader HeaderFor(EtcdCall call)
    {
        access.Check(call.Caller, AccessAction.Administer);
        return headers.Of();
    }
}
