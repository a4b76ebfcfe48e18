using RaftKv.MultiRaft;

namespace RaftKv.Kv.Tests.Requests;

/// <summary>Released nodes decide these things by an operation's code. The table must agree with them, and have a row for every code.</summary>
public sealed class OperationTests
{
    [Fact]
    public void The_codes_below_16_are_writes() => Assert.Equal([1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12], CodesWhere(info => info.IsWrite));

    [Fact]
    public void Only_what_release_1_0_knows_is_of_the_first_level() =>
        Assert.Equal([1, 2, 3, 4, 5, 16, 17, 18, 19, 20, 21], CodesWhere(info => info.Level == FeatureLevel.First));

    private static int[] CodesWhere(Func<OperationInfo, bool> holds) =>
        [.. from operation in Enum.GetValues<KvOperation>() where holds(OperationInfo.Of(operation)) select (int)operation];
}
