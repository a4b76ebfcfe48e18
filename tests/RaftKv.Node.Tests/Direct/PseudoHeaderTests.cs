using Google.Protobuf;
using RaftKv.Contracts.Etcd;
using RaftKv.Node.Tests.Support;
using static RaftKv.Node.Tests.Direct.DirectNode;

namespace RaftKv.Node.Tests.Direct;

/// <summary>etcd looks neither at the scheme of a call nor at its authority.</summary>
[Collection(nameof(DirectNode))]
public sealed class PseudoHeaderTests(DirectNode node)
{
    [Theory]
    [InlineData("https", "etcd.example:443")] // Behind a proxy that ends TLS.
    [InlineData("http", "127.0.0.1:2379,127.0.0.1:2389")] // gRPC's C library with several endpoints.
    [InlineData("http", "#initially=[http://127.0.0.1:2379;http://127.0.0.1:2389]")] // etcd's Go client 3.5.0.
    [InlineData("http", "")]
    public async Task A_call_is_served_both_ways_whatever_its_scheme_and_authority(string scheme, string authority)
    {
        using RawHttp2 client = new(node.Port) { Scheme = scheme, Authority = authority };
        byte[] range = Framed(new RangeRequest { Key = ByteString.CopyFromUtf8("none") });
        double before = await node.CountDirectAsync();
        Assert.Equal("0", client.Await(client.Ask("POST /etcdserverpb.KV/Range", range, AsGrpc)).Headers["grpc-status"]);
        Assert.Equal("0", client.Await(client.Ask("POST /etcdserverpb.KV/Range", range, AsGrpc, ByKestrel)).Headers["grpc-status"]);
        Assert.Equal(before + 1, await node.CountDirectAsync());
    }
}
