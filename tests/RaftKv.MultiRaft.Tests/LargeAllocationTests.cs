using RaftKv.MultiRaft.Wire;

namespace RaftKv.MultiRaft.Tests;

public sealed class LargeAllocationTests
{
    [Fact]
    public void A_refused_allocation_is_tried_once_more_and_only_that_failure_is_final()
    {
        List<bool> tries = [];
        Assert.Throws<OutOfMemoryException>(() => LargeAllocation.Run(int.MaxValue, size =>
        {
            tries.Add(LargeAllocation.WillRetry);
            return new byte[size];
        }));
        Assert.Equal([true, false], tries);
    }
}
