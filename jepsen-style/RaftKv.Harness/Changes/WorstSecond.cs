namespace RaftKv.Harness.Changes;

/// <summary>The lowest throughput in a window that slides, so that a stop cannot hide on the border of two seconds. Pure.</summary>
internal static class WorstSecond
{
    /// <summary>The fewest writes in any (t, t + second] between the two moments, which are at least a second apart.</summary>
    public static int Of(IEnumerable<long> acknowledged, long from, long to, long second)
    {
        long[] times = [from, .. acknowledged.Where(time => time > from && time <= to).Order()];
        int fewest = int.MaxValue;
        for (int first = 0, end = 0; first < times.Length && times[first] + second <= to; first++)
        {
            while (end < times.Length && times[end] <= times[first] + second) end++;
            fewest = Math.Min(fewest, end - first - 1);
        }

        return fewest;
    }
}
