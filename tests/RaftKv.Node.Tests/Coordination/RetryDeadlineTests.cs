using RaftKv.Contracts;
using RaftKv.Node.Services;

namespace RaftKv.Node.Tests.Coordination;

public sealed class RetryDeadlineTests
{
    private static readonly RetryDeadline s_retries = new(StartedAt: 1_000, Deadline: 5_000);

    [Theory]
    [InlineData(1_999, true)]
    [InlineData(2_000, false)]
    public void An_overloaded_request_is_retried_only_in_the_first_quarter_of_its_time(long now, bool isRetried) =>
        Assert.Equal(isRetried, s_retries.AllowsRetry(now, ErrorCode.Overloaded));

    [Theory]
    [InlineData(4_999, true)]
    [InlineData(5_000, false)]
    public void Other_errors_are_retried_until_the_deadline(long now, bool isRetried) =>
        Assert.Equal(isRetried, s_retries.AllowsRetry(now, ErrorCode.NoLeader));
}
