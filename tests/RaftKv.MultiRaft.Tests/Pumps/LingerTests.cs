namespace RaftKv.MultiRaft.Tests.Pumps;

/// <summary>PERSIST may wait for more entries only while it delays none that is in a hurry.</summary>
public sealed class LingerTests
{
    [Theory]
    [InlineData(true, "renew", "renew")]
    [InlineData(false, "renew", "put")]
    [InlineData(false, "put", "renew")]
    public void Only_unhurried_entries_may_linger(bool mayLinger, string first, string second)
    {
        HostFixture host = HostFixture.Leading(1, HostFixture.Options);
        LogWriter writer = host.Host.LogWriter;
        writer.IsUnhurried = static payload => payload.Length == "renew".Length;
        foreach (string payload in (string[])[first, second])
        {
            host.Propose(payload, bytes: payload.Length);
            host.Step();
        }

        Assert.Equal(mayLinger, writer.MayLinger);
        host.Settle();
        Assert.False(writer.MayLinger);
    }
}
