using Grpc.Core;
using RaftKv.Contracts;
using RaftKv.Contracts.Etcd;
using RaftKv.Controller;
using RaftKv.Node.Cluster;
using RaftKv.Node.Http;
using RaftKv.Node.Native;

namespace RaftKv.Node.Etcd;

/// <summary>etcd's Cluster service: the members are the nodes.</summary>
internal sealed class ClusterCalls(EtcdDoor door, NodeView view, ControllerDoor controller)
{
    public async Task<MemberListResponse> ListAsync(MemberListRequest request, EtcdCall call)
    {
        // Until the controller has begun, the members are the founders.
        if (request.Linearizable && controller.State.Version >= ClusterState.ControlledVersion)
            await controller.RefreshAsync(door.Limits.DefaultDeadlineMillis).WaitAsync(call.Gone);
        MemberListResponse list = new() { Header = door.Header() };
        foreach (NodeJson node in view.Nodes().Nodes)
        {
            Member member = new() { ID = NodeIdentity.IdOf(node.Name), Name = node.Name, PeerURLs = { $"http://{node.PeerAddress}" } };
            if (node.ClientUrl is { Length: > 0 } url) member.ClientURLs.Add(url);
            list.Members.Add(member);
        }

        return list;
    }

    /// <summary>Begins the removal. The node stays a member until its replicas have moved away.</summary>
    public async Task<MemberRemoveResponse> RemoveAsync(MemberRemoveRequest request, EtcdCall call)
    {
        NodeRecord node = controller.State.Members.FirstOrDefault(known => known.Id.Value == request.ID)
            ?? throw new RpcException(EtcdError.MemberNotFound);
        int timeoutMillis = (int)((call.Deadline - BootClock.NowMicros) / 1000);
        CommandResult result = await controller.AskAsync(new(CommandKind.Remove) { Node = node.Name }, timeoutMillis).WaitAsync(call.Gone);
        if (result.Error is { } error)
            throw error == ErrorCode.NoSuchNode ? new RpcException(EtcdError.MemberNotFound) : EtcdError.From(error, result.Detail);
        MemberListResponse list = await ListAsync(new MemberListRequest(), call);
        return new MemberRemoveResponse { Header = list.Header, Members = { list.Members.Where(member => member.ID != request.ID) } };
    }

    public static Task<MemberAddResponse> AddAsync(MemberAddRequest request, EtcdCall call) =>
        throw Refusal("a node adds itself: start it with --join and the peer address of any member");

    public static Task<MemberUpdateResponse> UpdateAsync(MemberUpdateRequest request, EtcdCall call) =>
        throw Refusal("a node tells its address itself: restart it with another --advertise-peer");

    public static Task<MemberPromoteResponse> PromoteAsync(MemberPromoteRequest request, EtcdCall call) =>
        throw Refusal("the replicas of a node that was started with --join become voters by themselves");

    private static RpcException Refusal(string why) => new(new Status(StatusCode.FailedPrecondition, why));
}
