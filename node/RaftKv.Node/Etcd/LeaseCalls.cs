using System.Threading.Channels;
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
    /// <summary>Renewals of one stream that wait for their answers. Then it is not read on.</summary>
    private const int MaxUnanswered = 4_096;

    public async Task<LeaseGrantResponse> GrantAsync(LeaseGrantRequest request, EtcdCall call)
    {
        if (request.TTL > LeaseRequest.MaxTtlSeconds) throw new RpcException(EtcdError.TtlTooLarge);
        var (id, ttl, answer) = await leases.GrantAsync(request.ID, call.TagHash, request.TTL, call.Deadline).WaitAsync(call.Gone);
        return new LeaseGrantResponse { Header = door.HeaderOf(answer, answer.Revision), ID = id, TTL = ttl };
    }

    public async Task<LeaseRevokeResponse> RevokeAsync(LeaseRevokeRequest request, EtcdCall call)
    {
        KvResponse answer = await leases.RevokeAsync(LeaseName.Of(request.ID, call.TagHash), call.Deadline).WaitAsync(call.Gone);
        return new LeaseRevokeResponse { Header = door.HeaderOf(answer, answer.Revision) };
    }

    public async Task<LeaseTimeToLiveResponse> TimeToLiveAsync(LeaseTimeToLiveRequest request, EtcdCall call)
    {
        PendingCall read = leases.BeginRead(LeaseName.Of(request.ID, call.TagHash), request.Keys, call.Deadline);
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
        await foreach (var (some, answer) in leases.ListAsync(() => call.Deadline))
        {
            call.Gone.ThrowIfCancellationRequested();
            response.Header ??= door.HeaderOf(answer, door.Map.Shards.Length == 1 ? answer.Revision : 0);
            response.Leases.AddRange(some.Select(lease => new LeaseStatus { ID = lease.Id }));
        }

        return response;
    }

    /// <summary>Renews without waiting for earlier renewals, and answers in the order of the requests.</summary>
    public Task KeepAliveAsync(IAsyncEnumerable<LeaseKeepAliveRequest> requests, EtcdAnswers answers, EtcdCall call)
    {
        Channel<Renewal> unanswered = Channel.CreateBounded<Renewal>(MaxUnanswered);
        return Duplex.RunAsync(call, ReceiveAsync, SendAsync);

        async Task ReceiveAsync(CancellationToken end)
        {
            ulong? tag = call.TagHash;
            await foreach (LeaseKeepAliveRequest request in requests.WithCancellation(end))
                await unanswered.Writer.WriteAsync(renewals.Begin(LeaseName.Of(request.ID, tag)), end);
            unanswered.Writer.Complete();
        }

        async Task SendAsync(CancellationToken end)
        {
            for (List<Renewal> open = []; open.Count > 0 || await unanswered.Reader.WaitToReadAsync(end);)
            {
                while (open.Count < MaxUnanswered && unanswered.Reader.TryRead(out Renewal next)) open.Add(next);
                open = await AnswerAsync(open, answers, call, end);
            }
        }
    }

    /// <summary>Returns those that had to be begun again: as in etcd, a renewal waits for a leader.</summary>
    private async Task<List<Renewal>> AnswerAsync(List<Renewal> open, EtcdAnswers answers, EtcdCall call, CancellationToken end)
    {
        await answers.StartAsync();
        List<LeaseName> failed = [];
        foreach (Renewal renewal in open)
        {
            if (!renewal.Batch.Answer.Task.IsCompleted) await answers.FlushAsync(end);
            var (ttl, answer) = await renewal.EndAsync(end);
            if (answer.Error is { } error) call.ThrowUnlessPatient(error);
            if (answer.Error is not null) failed.Add(renewal.Lease);
            else answers.Write(new LeaseKeepAliveResponse { Header = door.HeaderOf(answer, answer.Revision), ID = renewal.Lease.Id, TTL = ttl });
        }

        await answers.FlushAsync(end);
        if (failed.Count > 0) await Task.Delay(Watches.RetryPause, end);
        return failed.ConvertAll(renewals.Begin);
    }
}
