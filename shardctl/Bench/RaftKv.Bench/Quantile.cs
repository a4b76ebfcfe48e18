namespace RaftKv.Bench;

/// <summary>Percentiles of a small number of known figures.</summary>
public static class Quantile
{
    /// <summary>The smallest value that at least this share of all values does not exceed (nearest rank).</summary>
    /// <param name="values">At least one, in any order.</param>
    /// <param name="share">In (0, 1].</param>
    public static double Of(IEnumerable<double> values, double share)
    {
        double[] sorted = [.. values.Order()];
        return sorted[Math.Max(1, (int)Math.Ceiling(share * sorted.Length)) - 1];
    }

    /// <summary>The middle value, or the mean of the two middle values.</summary>
    public static double Median(IEnumerable<double> values)
    {
        double[] sorted = [.. values.Order()];
        return (sorted[(sorted.Length - 1) / 2] + sorted[sorted.Length / 2]) / 2;
    }
}
