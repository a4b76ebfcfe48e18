using RaftKv.MultiRaft.Ports;

namespace RaftKv.MultiRaft.Prefetch;

/// <summary>Reads the rows of one key or one scan, and discards them. It is immutable, and touches nothing but the store.</summary>
public abstract class RowLoad
{
    /// <summary>A load that may keep a worker for long must name another lane.</summary>
    public virtual PrefetchLane Lane => PrefetchLane.Keys;

    /// <summary>Runs the load, and returns null unless it has reached its end. APPLY will meet any error again, and handle it.</summary>
    /// <param name="mayStep">Is asked before each row, and returns false to end the load.</param>
    internal long? Run(Func<bool, IRowLoader?> openLoader, bool isProbe, Func<bool> mayStep)
    {
        using IRowLoader? rows = openLoader(isProbe);
        if (rows is null) return null;
        try
        {
            long bytes = Read(rows, () => !rows.IsStopped && mayStep());
            return !rows.IsStopped && mayStep() ? bytes : null;
        }
        catch (StoreFailedException)
        {
            return null;
        }
    }

    /// <summary>Returns the bytes of values that count against <see cref="PrefetchPlan.MaxBytes"/>. A scan has its own bounds.</summary>
    protected abstract long Read(IRowLoader rows, Func<bool> mayStep);
}
