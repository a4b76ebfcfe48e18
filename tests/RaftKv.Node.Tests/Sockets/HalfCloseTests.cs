using Google.Protobuf;
using RaftKv.Contracts.Etcd;
using RaftKv.Node.Tests.Direct;
using RaftKv.Node.Tests.Support;
using static RaftKv.Node.Tests.Direct.DirectNode;

namespace RaftKv.Node.Tests.Sockets;

/// <summary>A client ends its direction of the connection, and reads on.</summary>
public abstract class HalfCloseTests(DirectNode node)
{
    [Theory]
    [InlineData(false, false)]
    [InlineData(true, false)]
    [InlineData(true, true)]
    public async Task Whole_requests_are_answered_and_then_the_connection_is_closed(bool isWarm, bool isDirect)
    {
        using RawHttp connection = isWarm ? await node.ConnectAsync() : new(node.Port);
        await connection.WriteAsync(Http1("PUT /v1/kv/half", "v", isDirect ? [] : [ByKestrel]) + Http1(GetLarge));
        connection.EndSending();
        Assert.Equal(200, (await connection.ReadAsync()).Status);
        Assert.True((await connection.ReadAsync()).Body.SequenceEqual(Large));
        Assert.Equal("", await connection.ReadToEndAsync());
    }

    [Fact]
    public async Task A_body_that_is_cut_off_is_not_stored()
    {
        using RawHttp connection = new(node.Port);
        await connection.WriteAsync(Http1("PUT /v1/kv/half-cut", "value")[..^1]);
        connection.EndSending();
        Assert.DoesNotContain("200 OK", await connection.ReadToEndAsync(), StringComparison.Ordinal);
        Assert.Equal(404, (await RawHttp.OnceAsync(node.Port, "GET", "/v1/kv/half-cut")).Status);
    }

    [Theory]
    [InlineData("GET /v1/watch?key=half", null)]
    [InlineData("GET /v1/locks/half?observe", null)]
    [InlineData("POST /v3/watch", """{"create_request":{"key":"aGFsZg=="}}""")]
    public async Task A_stream_without_an_end_of_its_own_ends_with_its_client(string line, string? body)
    {
        using RawHttp connection = new(node.Port);
        await connection.WriteAsync(Http1(line, body));
        connection.EndSending();
        Assert.DoesNotContain("HTTP/1.1 4", await connection.ReadToEndAsync(), StringComparison.Ordinal);
    }

    /// <summary>A reset would throw.</summary>
    [Fact]
    public void A_connection_with_an_open_watch_is_closed_and_not_reset()
    {
        using RawHttp2 client = new(node.Port);
        RawHttp2.Exchange watch = client.Begin("POST /etcdserverpb.Watch/Watch", endsStream: false, AsGrpc);
        client.AddData(watch, Framed(new WatchRequest { CreateRequest = new() { Key = ByteString.CopyFromUtf8("half") } }));
        client.ReadUntil(() => watch.Body.Count > 0);
        client.EndSending();
        client.ReadToEnd();
        Assert.True(WatchResponse.Parser.ParseFrom(watch.Body[5..].ToArray()).Created);
    }
}

[Collection(nameof(DirectNode))]
public sealed class HalfClosePlainTests(DirectNode node) : HalfCloseTests(node);

[Collection(nameof(DirectTlsNode))]
public sealed class HalfCloseTlsTests(DirectTlsNode node) : HalfCloseTests(node);
