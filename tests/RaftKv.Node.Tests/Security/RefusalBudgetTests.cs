using RaftKv.Node.Security;

namespace RaftKv.Node.Tests.Security;

public sealed class RefusalBudgetTests
{
    private readonly RefusalBudget _budget = new();

    [Fact]
    public void A_flood_is_bounded_and_leaves_the_lines_of_other_users_and_other_refusals()
    {
        Assert.InRange(Logged("search", "unauthenticated"), 200, 201);
        Assert.Equal(20, Logged("shop", "permission-denied"));
        Assert.Equal(20, Logged("search", "permission-denied"));
        Assert.Equal(20, Logged(null, "unauthenticated"));
        Assert.True(_budget.TryTake(TimeSpan.MicrosecondsPerSecond, "shop", "permission-denied"));
    }

    private int Logged(string? user, string result) => Enumerable.Range(0, 1_000).Count(_ => _budget.TryTake(now: 0, user, result));
}
