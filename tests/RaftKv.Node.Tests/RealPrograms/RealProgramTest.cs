namespace RaftKv.Node.Tests.RealPrograms;

/// <summary>
/// Programs that were written for etcd, unchanged, through a kill of the store's leader and a rolling restart:
/// <c>make real-programs</c>. See docs/reference/works-with.md.
/// </summary>
public abstract class RealProgramTest : IAsyncDisposable
{
    private protected Scenario Scenario { get; } = new();

    /// <summary>xunit calls this when it knows the test's result.</summary>
    public virtual async ValueTask DisposeAsync()
    {
        await Scenario.DisposeAsync();
        GC.SuppressFinalize(this);
    }
}
