namespace RaftKv.Backup;

internal static class ReadAhead
{
    /// <summary>Like Select, but the pool works on the next <paramref name="ahead"/> items while the caller uses one.</summary>
    public static IEnumerable<TResult> SelectAhead<T, TResult>(this IEnumerable<T> items, int ahead, Func<T, TResult> read)
    {
        Queue<Task<TResult>> begun = [];
        foreach (T item in items)
        {
            begun.Enqueue(ahead == 0 ? Task.FromResult(read(item)) : Task.Run(() => read(item)));
            if (begun.Count > ahead) yield return begun.Dequeue().GetAwaiter().GetResult();
        }

        while (begun.TryDequeue(out Task<TResult>? next)) yield return next.GetAwaiter().GetResult();
    }
}
