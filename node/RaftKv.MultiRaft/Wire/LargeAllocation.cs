namespace RaftKv.MultiRaft.Wire;

/// <summary>
/// Under a heap limit, .NET counts the empty regions that it keeps for later, and can refuse a large array in a half-empty heap. Only an
/// aggressive collection gives those regions back.
/// </summary>
public static class LargeAllocation
{
    /// <summary>Whether this thread will try again if its current allocation fails.</summary>
    [field: ThreadStatic]
    public static bool WillRetry { get; private set; }

    /// <summary>Calls <paramref name="allocate"/>, and calls it again after such a collection if the heap refuses.</summary>
    public static T Run<TState, T>(TState state, Func<TState, T> allocate)
    {
        WillRetry = true;
        try
        {
            return allocate(state);
        }
        catch (OutOfMemoryException)
        {
            GC.Collect(GC.MaxGeneration, GCCollectionMode.Aggressive, blocking: true, compacting: true);
            WillRetry = false;
            return allocate(state);
        }
        finally
        {
            WillRetry = false;
        }
    }
}
