using System.IO.Pipelines;
using Google.Protobuf;
using Grpc.Core;
using Grpc.Health.V1;
using Grpc.Net.Client;
using Grpc.Reflection.V1;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Http.Features;
using RaftKv.Contracts;
using RaftKv.Contracts.Etcd;
using RaftKv.Kv;
using RaftKv.Node.Etcd;
using RaftKv.Node.Options;
using RaftKv.Node.Sockets;

namespace RaftKv.Node.Tests.Etcd;

/// <summary>Calls that stay open: many of them, those whose client goes, and those that meet a stop.</summary>
public sealed class GrpcStreamTests
{
    private static readonly ByteString s_all = ByteString.CopyFrom(0);

    [Fact]
    [Trait("Stage", "long")]
    public async Task One_connection_carries_more_than_a_thousand_streams_and_a_stop_ends_each_kind()
    {
        await using TestCluster cluster = await TestCluster.StartAsync(1);
        using SocketsHttpHandler oneConnection = new();
        using GrpcChannel channel = GrpcChannel.ForAddress(cluster.Nodes[0].Url, new GrpcChannelOptions { HttpHandler = oneConnection });
        CallOptions options = new(deadline: DateTime.UtcNow + Wait.Limit);
        var watches = Enumerable.Range(0, 1_100).Select(_ => new Health.HealthClient(channel).Watch(new HealthCheckRequest(), options)).ToList();
        foreach (var watch in watches) Assert.True(await watch.ResponseStream.MoveNext());

        using var reflection = new ServerReflection.ServerReflectionClient(channel).ServerReflectionInfo(options);
        await reflection.RequestStream.WriteAsync(new ServerReflectionRequest { ListServices = "" });
        Assert.True(await reflection.ResponseStream.MoveNext());
        Assert.Contains(reflection.ResponseStream.Current.ListServicesResponse.Service, service => service.Name == "etcdserverpb.KV");

        // More than the largest window of the client, so the node is in the middle of it.
        using EtcdClient client = new(cluster.Nodes[0].Url);
        ByteString value = ByteString.CopyFrom(new byte[1_000_000]);
        for (byte i = 0; i < 24; i++) await client.CallAsync<PutRequest, PutResponse>("KV", "Put", new PutRequest { Key = ByteString.CopyFrom(i), Value = value });
        using var range = client.Open<RangeRequest, RangeStreamResponse>("KV", "RangeStream", new RangeRequest { Key = s_all, RangeEnd = s_all });
        Assert.True(await range.ResponseStream.MoveNext());

        cluster.Nodes[0].Signal(Posix.Terminate);
        await ExpectStoppedAsync(reflection.ResponseStream);
        await ExpectStoppedAsync(range.ResponseStream);
        await ExpectStoppedAsync(watches[^1].ResponseStream);
    }

    [Fact]
    [Trait("Stage", "long")]
    public async Task A_call_that_waits_for_a_leader_ends_when_its_client_goes()
    {
        await using TestCluster cluster = await TestCluster.StartAsync(3);
        NodeUnderTest node = cluster.Nodes[0];
        foreach (NodeUnderTest other in cluster.Others(node)) await other.KillAsync();
        using EtcdClient client = new(node.Url);
        RangeRequest local = new() { Key = s_all, Serializable = true };
        Assert.StartsWith("{", await client.CallAsync(local), StringComparison.Ordinal);

        // A comparison is a linearizable read, also in a transaction without operations.
        TxnRequest compare = new() { Compare = { new Compare { Key = s_all } } };
        using (client.Open<TxnRequest, TxnResponse>("KV", "Txn", compare, patience: 2 * Wait.Limit))
            for (int i = 0; i < 10; i++) await client.CallAsync(local); // These follow it on its connection.

        await Wait.UntilAsync("the call has ended", async () => await EtcdApiTests.CountOfCallsAsync(node, 499) == 1);
    }

    [Fact]
    public async Task Requests_that_do_not_end_share_one_bound_and_small_ones_still_pass()
    {
        ArrivingMessages arriving = new(50 * Limits.Kibi);
        HttpContext[] calls = [await BeginAsync(40), await BeginAsync(40), await BeginAsync(1), await BeginAsync(40)];
        IDisposable[] counts = [.. calls.Select(call => arriving.Count(call, CancellationToken.None))];
        await calls[0].Request.BodyReader.ReadAsync();
        RpcException refusal = await Assert.ThrowsAsync<RpcException>(async () => await calls[1].Request.BodyReader.ReadAsync());
        Assert.Equal(StatusCode.ResourceExhausted, refusal.StatusCode);
        using CancellationTokenSource stopping = new();
        HttpContext stream = await BeginAsync(40);
        using (arriving.Count(stream, stopping.Token))
            refusal = await Assert.ThrowsAsync<RpcException>(async () => await stream.Request.BodyReader.ReadAsync());
        Assert.Equal(StatusCode.Unavailable, refusal.StatusCode); // Clients resume a watch only after this code.
        await calls[2].Request.BodyReader.ReadAsync();

        counts[0].Dispose();
        counts[1].Dispose();
        await calls[3].Request.BodyReader.ReadAsync();
    }

    [Fact]
    public async Task A_large_request_that_stalls_is_aborted()
    {
        RequestPool full = new(512 * Limits.Kibi);
        full.Open(MemoryUse.Answers, 1).Overdraw(Limits.Mebi);
        ClientBudget uploads = new(full, sweepsItself: false);
        HttpContext call = await BeginAsync(40, uploads);
        using (new ArrivingMessages(50 * Limits.Kibi).Count(call, CancellationToken.None))
        {
            await call.Request.BodyReader.ReadAsync();
            for (int i = 0; i <= ClientBudget.ShortageSeconds; i++) uploads.Sweep();
        }

        Assert.Equal(1, uploads.Ended);
    }

    /// <summary>gRPC logs every other exception as an error.</summary>
    [Fact]
    public async Task A_request_that_its_client_resets_is_cancelled()
    {
        Pipe pipe = new();
        await pipe.Writer.CompleteAsync(new IOException("The client reset the request stream."));
        DefaultHttpContext call = new();
        call.Features.Set<IRequestBodyPipeFeature>(new Body(pipe.Reader));
        using IDisposable counted = new ArrivingMessages(Limits.Mebi).Count(call, CancellationToken.None);
        RpcException end = await Assert.ThrowsAsync<RpcException>(async () => await call.Request.BodyReader.ReadAsync());
        Assert.Equal(StatusCode.Cancelled, end.StatusCode);
    }

    private static async Task<HttpContext> BeginAsync(int kibibytes, ClientBudget? uploads = null)
    {
        Pipe pipe = new();
        await pipe.Writer.WriteAsync(new byte[kibibytes * Limits.Kibi]);
        DefaultHttpContext http = new();
        BudgetShare share = new(uploads ?? new ClientBudget(new(Limits.Mebi), sweepsItself: false));
        http.Features.Set(new ClientBudgets(ResourcePlan.Unlimited, new(Limits.Gibi)).NewShares() with { Uploads = share });
        http.Features.Set<IRequestBodyPipeFeature>(new Body(pipe.Reader));
        return http;
    }

    private static async Task ExpectStoppedAsync<T>(IAsyncStreamReader<T> stream)
        where T : class
    {
        RpcException end = await Assert.ThrowsAsync<RpcException>(async () =>
        {
            while (await stream.MoveNext()) { }
        });
        Assert.Equal((StatusCode.Unavailable, "etcdserver: server stopped"), (end.StatusCode, end.Status.Detail));
    }

    private sealed record Body(PipeReader Reader) : IRequestBodyPipeFeature;
}
