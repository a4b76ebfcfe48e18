using Google.Protobuf;
using Grpc.Core;
using RaftKv.Contracts;
using RaftKv.Contracts.Etcd;
using RaftKv.Kv;
using RaftKv.Node.Coordination;
using RaftKv.Node.Http;

namespace RaftKv.Node.Etcd;

/// <summary>etcd's Lease service.</summary>
internal sealed class LeaseCalls(EtcdDoor door, Leases leases, Renewals renewals)
{
    public async Task<LeaseGrantResponse> GrantAsync(LeaseGrantRequest request, EtcdCall call)
    {
        if (request.TTL > LeaseRequest.MaxTtlSeconds) throw new RpcException(EtcdError.TtlTooLarge);
        var (id, ttl, answer) = await leases.GrantAsync(request.ID, call.TagHash, request.TTL, call.ShortDeadline).WaitAsync(call.Gone);
        return new LeaseGrantResponse { Header = door.HeaderOf(answer, answer.Revision), ID = id, TTL = ttl };
    }

    public async Task<LeaseRevokeResponse> RevokeAsync(LeaseRevokeRequest request, EtcdCall call)
    {
        KvResponse answer = await leases.RevokeAsync(LeaseName.Of(request.ID, call.TagHash), call.ReadFence(), call.ShortDeadline).WaitAsync(call.Gone);
        return new LeaseRevokeResponse { Header = door.HeaderOf(answer, answer.Revision) };
    }

    public async Task<LeaseTimeToLiveResponse> TimeToLiveAsync(LeaseTimeToLiveRequest request, EtcdCall call)
    {
        PendingCall read = leases.BeginRead(LeaseName.Of(request.ID, call.TagHash), request.Keys, call.ShortDeadline, call.Http.AnswerShare());
        await using CancellationTokenRegistration registration = call.Gone.Register(read.Abandon);
        KvResponse answer = await read.Completion;
        call.Keep(read);
        LeaseTimeToLiveResponse response = new() { Header = door.HeaderOf(answer, answer.Revision), ID = request.ID, TTL = -1 };
        if (answer.Error == ErrorCode.LeaseNotFound) return response;
        LeaseAnswer found = LeaseAnswer.Decode(EtcdError.Checked(answer).Value);
        (response.TTL, response.GrantedTTL) = ((long)found.Leases[0].RemainingMillis / 1000, (long)found.Leases[0].TtlMillis / 1000);
        response.Keys.AddRange(found.Keys.Select(UnsafeByteOperations.UnsafeWrap));
        return response;
    }

    public async Task<LeaseLeasesResponse> ListAsync(LeaseLeasesRequest request, EtcdCall call)
    {
        LeaseLeasesResponse response = new();
        await foreach (var (some, answer) in leases.ListAsync(() => call.ShortDeadline))
        {
            call.Gone.ThrowIfCancellationRequested();
            response.Header ??= door.HeaderOf(answer, door.Map.Shards.Length == 1 ? answer.Revision : 0);
            response.Leases.AddRange(some.Select(lease => new LeaseStatus { ID = lease.Id }));
        }

        return response;
    }

    public async Task KeepAliveAsync(IAsyncEnumerable<LeaseKeepAliveRequest> requests, EtcdAnswers answers, EtcdCall call)
    {
        using KeepAliveCall stream = new(door, renewals, answers, call);
        await stream.RunAsync(requests);
    }
}
