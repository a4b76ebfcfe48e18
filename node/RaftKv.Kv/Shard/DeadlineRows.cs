using RaftKv.MultiRaft.Ports;
using RaftKv.MultiRaft.Wire;

namespace RaftKv.Kv;

/// <summary>
/// The deadline rows of one kind, in the order in which they pass. Remembers where the first can be, so that a search does not walk over
/// the rows deleted before it: an LSM tree keeps a trace of each until it compacts.
/// </summary>
/// <remarks>Owned by APPLY. Invariant: no row's deadline is before NextMillis; with none there is no row.</remarks>
internal sealed class DeadlineRows(byte tag)
{
    private readonly ByteWriter _key = new();

    /// <summary>The deadline of the first row, or an earlier one if that row has gone since; shard time.</summary>
    public ulong? NextMillis { get; private set; } = 0;

    /// <summary>Another row will be written.</summary>
    public void Note(ulong deadline) => NextMillis = NextMillis is { } next ? Math.Min(next, deadline) : deadline;

    /// <summary>The rows of the store whose deadline has passed, in order. The caller deletes those that it takes.</summary>
    public IEnumerable<(byte[] Key, byte[] Value)> Passed(IOrderedStore store, ulong nowMillis)
    {
        if (NextMillis is not { } first || first > nowMillis) yield break;
        using IOrderedCursor cursor = SeekTo(store, first);
        for (; cursor.IsValid && RowLayout.DeadlineOf(cursor.Key, tag) is { } deadline && deadline <= nowMillis; cursor.Next())
        {
            NextMillis = deadline;
            yield return (cursor.Key.ToArray(), cursor.Value.ToArray());
        }
    }

    /// <summary>Looks it up, in a store that holds everything written.</summary>
    public void FindNext(IOrderedStore store)
    {
        if (NextMillis is not { } first) return;
        using IOrderedCursor cursor = SeekTo(store, first);
        NextMillis = cursor.IsValid ? RowLayout.DeadlineOf(cursor.Key, tag) : null;
    }

    private IOrderedCursor SeekTo(IOrderedStore store, ulong deadline)
    {
        _key.Clear();
        RowLayout.WriteDeadline(_key, tag, deadline);
        IOrderedCursor cursor = store.OpenCursor([(byte)(tag + 1)]);
        cursor.Seek(_key.Written);
        return cursor;
    }
}
