using Google.Protobuf;
using RaftKv.Bench.Wire;
using RaftKv.Client;
using RaftKv.Contracts.Etcd;

namespace RaftKv.Bench.Tests;

/// <summary>A read by prefix counts only when its answer is whole. A server that left keys out would look fast.</summary>
public sealed class PrefixReaderTests
{
    private static readonly LoadPlan Plan = new() { Protocol = LoadProtocol.EtcdGrpc, Endpoints = [], Keys = 2, ValueBytes = 3 };

    [Fact]
    public async Task It_asks_for_the_whole_prefix_linearizably()
    {
        using Server server = new("0", "abc", [0, 1]);
        await ReadAsync(server);
        Assert.Equal(new RangeRequest { Key = ByteString.CopyFromUtf8("bench-"), RangeEnd = ByteString.CopyFromUtf8("bench.") }, server.Asked);
    }

    [Theory]
    [InlineData("the answer has 1 keys of 2", "0", "abc", 0)]
    [InlineData("row 0 is not what was written", "0", "abc", 1, 0)]
    [InlineData("row 0 is not what was written", "0", "", 0, 1)]
    [InlineData("gRPC status 14", "14", "abc", 0, 1)]
    [InlineData("gRPC status none", null, "abc", 0, 1)]
    public async Task An_answer_that_is_not_whole_is_a_failure(string complaint, string? status, string value, params int[] keys)
    {
        using Server server = new(status, value, keys);
        Assert.Contains(complaint, (await Assert.ThrowsAsync<LoadException>(() => ReadAsync(server))).Message, StringComparison.Ordinal);
    }

    private static async Task ReadAsync(Server server)
    {
        using PrefixReader reader = new(server);
        await reader.ReadAsync(new ClientEndpoint("127.0.0.1", 1), Plan, TestContext.Current.CancellationToken);
    }

    /// <summary>Answers in the place of a connection.</summary>
    private sealed class Server(string? status, string value, int[] keys) : HttpMessageHandler
    {
        public RangeRequest? Asked { get; private set; }

        protected override async Task<HttpResponseMessage> SendAsync(HttpRequestMessage request, CancellationToken cancellationToken)
        {
            Asked = RangeRequest.Parser.ParseFrom(EtcdGrpc.MessageIn(await request.Content!.ReadAsByteArrayAsync(cancellationToken)));
            ByteQueue body = new();
            EtcdGrpc.AddMessage(body, new RangeResponse { Kvs = { keys.Select(Row) } });
            HttpResponseMessage response = new() { Content = new ByteArrayContent(body.Waiting.ToArray()) };
            if (status is not null) response.TrailingHeaders.Add("grpc-status", status);
            return response;
        }

        private KeyValue Row(int number) => new() { Key = ByteString.CopyFromUtf8($"bench-{number:D10}"), Value = ByteString.CopyFromUtf8(value) };
    }
}
