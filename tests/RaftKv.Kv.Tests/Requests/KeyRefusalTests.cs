using RaftKv.Contracts;

namespace RaftKv.Kv.Tests.Requests;

public sealed class KeyRefusalTests
{
    private static readonly Limits Limits = new() { MaxKeyBytes = 4 };

    [Fact]
    public void A_key_has_at_least_one_byte_and_at_most_the_limit()
    {
        Assert.Equal(new KeyRefusal(ErrorCode.KeyEmpty, "the key is empty"), KeyRefusal.Of(""u8, Limits));
        Assert.Null(KeyRefusal.Of("abcd"u8, Limits));
        Assert.Equal(new KeyRefusal(ErrorCode.KeyTooLong, "the key has 5 bytes, the limit is 4", 4, 5), KeyRefusal.Of("abcde"u8, Limits));
    }

    [Fact]
    public void A_range_may_end_right_after_the_longest_key()
    {
        Assert.Null(KeyRefusal.Of(new EtcdRange(default, new byte[5]), Limits));
        Assert.Equal(5, KeyRefusal.Of(new EtcdRange(default, new byte[6]), Limits)?.Actual);
        Assert.Equal(5, KeyRefusal.Of(new EtcdRange(new byte[5], null), Limits)?.Actual);
    }

    [Fact]
    public void A_part_of_a_key_may_be_empty_and_must_leave_space_for_the_rest()
    {
        Assert.Null(KeyRefusal.OfLength(0, Limits));
        Assert.Equal("the name has 2 bytes, the limit is 1", KeyRefusal.OfLength(2, Limits, "the name", reservedBytes: 3)?.Detail);
    }
}
