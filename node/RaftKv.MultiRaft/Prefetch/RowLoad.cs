using RaftKv.MultiRaft.Ports;

namespace RaftKv.MultiRaft.Prefetch;

/// <summary>Reads the rows of one key or one scan, and discards them. It is immutable, and touches nothing but the store.</summary>
public abstract class RowLoad
{
    /// <summary>Runs the load, and returns whether it has reached its end. APPLY will meet any error again, and deal with it.</summary>
    /// <param name="mayStep">Is asked before each row, and returns false to end the load.</param>
    internal bool TryRun(Func<bool, IRowLoader?> openLoader, bool isProbe, Func<bool> mayStep)
    {
        using IRowLoader? rows = openLoader(isProbe);
        if (rows is null) return false;
        try
        {
            Read(rows, () => !rows.IsStopped && mayStep());
            return !rows.IsStopped && mayStep();
        }
        catch (StoreFailedException)
        {
            return false;
        }
    }

    protected abstract void Read(IRowLoader rows, Func<bool> mayStep);
}
