using Grpc.Core;
using RaftKv.Contracts;
using RaftKv.Contracts.Etcd;
using RaftKv.Controller;
using RaftKv.Node.Calls;
using RaftKv.Node.Services;

namespace RaftKv.Node.Etcd;

/// <summary>etcd's Cluster service: the members are the nodes.</summary>
internal sealed class ClusterCalls(EtcdHeaders headers, NodeView view, Administration administration, Access access)
{
    public async Task<MemberListResponse> ListAsync(MemberListRequest request, EtcdCall call)
    {
        if (request.Linearizable) await administration.RefreshAsync(call.Untimed).WaitAsync(call.Gone);
        MemberListResponse list = new() { Header = headers.Of() };
        foreach (NodeJson node in view.Nodes(call.Caller).Nodes)
        {
            Member member = new() { ID = NodeIdentity.IdOf(node.Name), Name = node.Name, PeerURLs = { $"{view.PeerScheme}://{node.PeerAddress}" } };
            if ((node.IsSelf ? view.ClientUrl : node.ClientUrl) is { Length: > 0 } url) member.ClientURLs.Add(url);
            list.Members.Add(member);
        }

        return list;
    }

    /// <summary>Begins the removal. The node stays a member until its replicas have moved away.</summary>
    public async Task<MemberRemoveResponse> RemoveAsync(MemberRemoveRequest request, EtcdCall call)
    {
        access.Demand(call.Caller, AccessAction.Operate);
        NodeJson node = view.Nodes(call.Caller).Nodes.FirstOrDefault(known => NodeIdentity.IdOf(known.Name) == request.ID)
            ?? throw new RpcException(EtcdError.MemberNotFound);
        try
        {
            await administration.ChangeAsync(call.Caller, new(CommandKind.Remove) { Node = node.Name }, isDryRun: false).WaitAsync(call.Gone);
        }
        catch (ApiException problem) when (problem.Error == ErrorCode.NoSuchNode)
        {
            throw new RpcException(EtcdError.MemberNotFound);
        }

        MemberListResponse list = await ListAsync(new MemberListRequest(), call);
        return new MemberRemoveResponse { Header = list.Header, Members = { list.Members.Where(member => member.ID != request.ID) } };
    }

    public Task<MemberAddResponse> AddAsync(MemberAddRequest request, EtcdCall call) =>
        throw Refusal(call, "a node adds itself: start it with --join and the peer address of any member, "
            + "or as raftkv-node etcd with --initial-cluster-state existing");

    public Task<MemberUpdateResponse> UpdateAsync(MemberUpdateRequest request, EtcdCall call) =>
        throw Refusal(call, "a node tells its address itself: restart it with another --advertise-peer");

    public Task<MemberPromoteResponse> PromoteAsync(MemberPromoteRequest request, EtcdCall call) =>
        throw Refusal(call, "the replicas of a node that was started with --join become voters by themselves");

    private RpcException Refusal(EtcdCall call, string why)
    {
        access.Demand(call.Caller, AccessAction.Operate);
        return new(new Status(StatusCode.FailedPrecondition, why));
    }
}
