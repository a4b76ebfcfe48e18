using RaftKv.Contracts;
using RaftKv.Kv.Tests.Routing;
using RaftKv.MultiRaft.Wire;

namespace RaftKv.Kv.Tests.Codecs;

/// <summary>A limit and a size travel in the value field, where released nodes expect them. No code but the codec may see that.</summary>
public sealed class ResponseExtrasTests
{
    private static readonly KvResponse s_refusal = KvResponse.Fail(ErrorCode.Overloaded, "full");

    [Fact]
    public void An_exceeded_limit_is_encoded_as_a_value_of_two_numbers()
    {
        byte[] released = Encode(s_refusal with { Value = Convert.FromHexString("0700000000000000" + "0901000000000000") });
        Assert.Equal(released, Encode(s_refusal.Over(7, 265)));
        ByteReader reader = new(released);
        Assert.Equal(s_refusal.Over(7, 265), KvResponseCodec.Read(ref reader));
    }

    [Fact]
    public void A_stored_value_of_sixteen_bytes_is_not_taken_for_a_limit() =>
        Assert.Null(new KvResponse { Error = ErrorCode.PreconditionFailed, Value = new byte[16] }.Exceeded);

    [Theory]
    [InlineData(KvOperation.GetMany, 265, 0)]
    [InlineData(KvOperation.Get, null, 8)]
    public void A_forwarded_value_of_eight_bytes_is_a_size_only_for_several_gets(KvOperation operation, int? unfit, int valueBytes)
    {
        KvResponse released = new() { Value = Convert.FromHexString("0901000000000000") };
        Assert.Equal(Encode(released), Encode(new KvResponse { UnfitBytes = 265 }));

        RouterNode node = new(ShardMap.Initial(["n2"], 1, 1));
        node.Knows(RouterNode.N2);
        TestCall call = node.Call(new KvRequest(operation, default));
        node.Answered(RouterNode.N2, Assert.Single(node.TakeForwards()).Number, released);
        Assert.Equal((unfit, valueBytes), (call.Ended.UnfitBytes, call.Ended.Value.Length));
    }

    private static byte[] Encode(KvResponse response)
    {
        ByteWriter writer = new();
        response.Write(writer);
        return writer.ToArray();
    }
}
