namespace RaftKv.TestSupport.Nodes;

/// <summary>Fails a test class that leaves an alarm, an operation or a stopped node in the cluster that its collection shares.</summary>
/// <remarks>Add this class fixture to the collection's definition. xunit then disposes one after each class of the collection.</remarks>
public sealed class LeftoverCheck : IAsyncDisposable
{
    public async ValueTask DisposeAsync()
    {
        SupervisedCluster[] shared = SupervisedCluster.InScope();
        Assert.NotEmpty(shared);
        foreach (SupervisedCluster cluster in shared)
        {
            if (await ClusterChecks.WaitForNoneAsync(() => ClusterChecks.FindLeftoverAsync(cluster.Nodes)) is { } leftover)
                Wait.Fail("the shared cluster is clean for the next class", $"{leftover}\n{await cluster.KeepEvidenceAsync()}");
        }
    }
}
