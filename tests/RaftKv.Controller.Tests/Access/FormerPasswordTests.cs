namespace RaftKv.Controller.Tests;

public sealed class FormerPasswordTests
{
    /// <summary>A node that is cut off from the controller never learns that the password was removed.</summary>
    [Fact]
    public void It_ends_by_the_clock_before_the_controller_removes_it()
    {
        UserRecord user = new(1, "pat") { Former = new("hash", UntilMillis: 1_000) };
        Assert.Equal((user.Former, null), (user.FormerAt(999), user.FormerAt(1_000)));
    }
}
