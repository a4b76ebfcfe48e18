using RaftKv.Contracts;
using RaftKv.Node.Calls;
using RaftKv.Node.Services;

namespace RaftKv.Node.Tests.Starting;

/// <summary>A restored cluster is not ready until a node has made the key for tokens, however slow the controller is.</summary>
public sealed class GrowingTimeoutsTests
{
    [Fact]
    public async Task Work_that_outlasts_the_first_timeout_gets_more_time()
    {
        List<int> timeouts = [];
        await GrowingTimeouts.RetryWhileAsync(() => timeouts.Count < 3, millis =>
        {
            timeouts.Add(millis);
            return millis < 3_000 ? throw new ApiException(ErrorCode.NoLeader, "too slow") : Task.CompletedTask;
        });
        Assert.Equal([1_000, 2_000, 4_000], timeouts);
    }
}
