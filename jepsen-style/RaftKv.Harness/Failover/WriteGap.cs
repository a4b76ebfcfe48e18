namespace RaftKv.Harness.Failover;

/// <summary>
/// The write gap of a fault, defined in the same way for both systems. It is the longest time between two successive acknowledged writes of
/// a shard, among those that end after the fault began. So the last write before the fault can begin a gap. A gap that is still open when
/// the watch ends counts up to that moment. If the node led several shards, the longest of their gaps counts. Writes of all clients count
/// alike, whichever node acknowledged them. Pure; the times may be in any unit.
/// </summary>
/// <param name="Start">The time of the write after which it begins.</param>
internal readonly record struct WriteGap(long Start, long Length)
{
    /// <param name="acknowledged">The times of one shard's writes, ascending.</param>
    /// <param name="from">When the fault began.</param>
    /// <param name="to">When the watch ended. Later writes do not count. ≥ <paramref name="from"/>.</param>
    public static WriteGap Longest(IEnumerable<long> acknowledged, long from, long to)
    {
        long last = from;
        WriteGap longest = default;
        foreach (long at in acknowledged.TakeWhile(at => at <= to))
        {
            if (at > from && at - last > longest.Length) longest = new WriteGap(last, at - last);
            last = at;
        }

        return to - last > longest.Length ? new WriteGap(last, to - last) : longest;
    }
}
